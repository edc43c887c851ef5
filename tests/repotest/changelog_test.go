package repotest

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

const (
	changelog    = "CHANGELOG.md"
	upgradeNotes = "docs/operating/upgrade-notes.md"
)

// releasesNewestFirst returns the releases that tests/compat/releases.txt lists.
func releasesNewestFirst(t *testing.T) []string {
	releases := strings.Fields(read(t, "tests/compat/releases.txt"))
	slices.Reverse(releases)
	return releases
}

func TestChangelogHasNewestReleaseWithRequiredActions(t *testing.T) {
	t.Chdir(root)
	var names []string
	for _, section := range strings.Split(read(t, changelog), "\n## ")[1:] {
		name, body, _ := strings.Cut(section, "\n")
		names = append(names, name)
		if name != "Unreleased" && !strings.Contains(body, "\n### Required actions\n") {
			t.Errorf(`release %s has no heading "Required actions"`, name)
		}
	}
	if want := []string{"Unreleased", releasesNewestFirst(t)[0]}; !slices.Equal(names, want) {
		t.Errorf("%s has the sections %v, but tests/compat/releases.txt requires %v", changelog, names, want)
	}
}

// The upgrade notes cover every release but the newest, which the changelog has, and the oldest, to which there is no upgrade.
func TestUpgradeNotesCoverEarlierReleases(t *testing.T) {
	t.Chdir(root)
	releases := releasesNewestFirst(t)
	want := releases[1 : len(releases)-1]
	slices.Sort(want)

	var got []string
	for _, row := range regexp.MustCompile(`(?m)^\| (\w+) \|`).FindAllStringSubmatch(read(t, upgradeNotes), -1) {
		got = append(got, row[1])
	}
	slices.Sort(got)
	if got = slices.Compact(got); !slices.Equal(got, want) {
		t.Errorf("%s has rows for %v, but tests/compat/releases.txt requires %v", upgradeNotes, got, want)
	}
}
