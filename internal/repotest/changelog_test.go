package repotest

import (
	"slices"
	"strings"
	"testing"
)

const (
	changelog    = "CHANGELOG.md"
	upgradeNotes = "docs/operating/upgrade-notes.md"
)

// The changelog has "Unreleased" and the newest release that compat/releases.txt lists. The upgrade notes have all others.
func TestEveryReleaseHasOneSection(t *testing.T) {
	t.Chdir(root)
	releases := strings.Fields(read(t, "compat/releases.txt"))
	slices.Reverse(releases)

	wantByPage := map[string][]string{
		changelog:    {"Unreleased", releases[0]},
		upgradeNotes: releases[1:],
	}
	for page, want := range wantByPage {
		var got []string
		for _, section := range releaseSections(t, page) {
			got = append(got, section.name)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s has the sections %v, but the releases in compat/releases.txt require %v", page, got, want)
		}
	}
}

// As docs/concepts/guarantees.md promises, each release lists the required actions of an upgrade. The oldest release is
// exempt, because there is no upgrade to it.
func TestChangelogListsRequiredActions(t *testing.T) {
	t.Chdir(root)
	sections := slices.Concat(releaseSections(t, changelog), releaseSections(t, upgradeNotes))
	for i, section := range sections {
		oldest := i == len(sections)-1
		if oldest || section.name == "Unreleased" {
			continue
		}
		if !strings.Contains(section.body, "\n### Required actions\n") {
			t.Errorf(`release %s has no heading "Required actions"`, section.name)
		}
	}
}

type releaseSection struct {
	name string
	body string
}

// releaseSections returns the second-level sections of page, in their order.
func releaseSections(t *testing.T, page string) []releaseSection {
	var sections []releaseSection
	for _, text := range strings.Split(read(t, page), "\n## ")[1:] {
		name, body, _ := strings.Cut(text, "\n")
		sections = append(sections, releaseSection{name: name, body: body})
	}
	return sections
}
