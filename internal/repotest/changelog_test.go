package repotest

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

var releaseList = regexp.MustCompile(`(?m)^all_releases=\((.*)\)$`)

// The changelog has a section for each release that compat/check lists. As docs/concepts/guarantees.md promises, each section
// lists the required actions of an upgrade. The oldest release is exempt, because there is no upgrade to it.
func TestChangelogListsRequiredActions(t *testing.T) {
	t.Chdir(root)
	var released []string
	sections := strings.Split(read(t, "CHANGELOG.md"), "\n## ")[1:]
	for i, section := range sections {
		name, body, _ := strings.Cut(section, "\n")
		if name == "Unreleased" {
			continue
		}
		released = append(released, name)
		oldest := i == len(sections)-1
		if !oldest && !strings.Contains(body, "\n### Required actions\n") {
			t.Errorf(`release %s has no heading "Required actions" in CHANGELOG.md`, name)
		}
	}

	match := releaseList.FindStringSubmatch(read(t, "compat/check"))
	if match == nil {
		t.Fatal("compat/check has no list of releases")
	}
	slices.Reverse(released)
	if want := strings.Fields(match[1]); !slices.Equal(released, want) {
		t.Errorf("CHANGELOG.md has the releases %v, but compat/check has %v", released, want)
	}
}
