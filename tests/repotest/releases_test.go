package repotest

import (
	"slices"
	"strings"
	"testing"
)

// Since abcf784b, code that serves only the previous release names its commit. That code must go with the next release.
func TestCodeNamesNoOutdatedRelease(t *testing.T) {
	t.Chdir(root)
	releases := strings.Fields(read(t, "tests/compat/releases.txt"))
	outdated := releases[slices.Index(releases, "abcf784b") : len(releases)-1]
	walk(t, func(path string) {
		mayNameAnyRelease := strings.HasSuffix(path, ".md") || strings.HasPrefix(path, "tests/compat/") ||
			path == "tests/repotest/releases_test.go"
		for _, release := range outdated {
			if !mayNameAnyRelease && strings.Contains(read(t, path), release) {
				t.Errorf("%s names %s, which is no longer the previous release: delete the code that serves it, or update the name", path, release)
			}
		}
	})
}
