package compat_test

import (
	_ "embed"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// release is a released version, or the version of this checkout.
type release struct{ commit string }

//go:embed releases.txt
var releaseList string

// releases is ordered from oldest to newest. The stored data of each must open in this version.
var releases = parseReleases(releaseList)

func parseReleases(list string) []release {
	var parsed []release
	for _, commit := range strings.Fields(list) {
		parsed = append(parsed, release{commit})
	}
	return parsed
}

var (
	// previous is the only release whose nodes, clients and programs must work with this version.
	previous = releases[len(releases)-1]

	// current is the version of this checkout.
	current = release{"current"}
)

// atLeast reports whether r is the release with the given commit, or a later one.
func (r release) atLeast(commit string) bool {
	first := slices.Index(releases, release{commit})
	if first < 0 {
		panic("unknown release " + commit)
	}
	return slices.Contains(releases[first:], r)
}

// testdata returns the path of a file that the release wrote.
func (r release) testdata(name string) string { return filepath.Join("testdata", r.commit, name) }

// path returns the path of a file that the script check has extracted or built for the previous or the current version.
// It skips the test if the script did not start it.
func (r release) path(t *testing.T, name string) string {
	t.Helper()
	skipWithoutScript(t)
	return filepath.Join(os.Getenv("SEMA_RELEASES"), r.commit, name)
}

func skipWithoutScript(t *testing.T) {
	t.Helper()
	if os.Getenv("SEMA_RELEASES") == "" {
		t.Skip("needs the previous release: run tests/compat/check")
	}
}

// program returns the path of the version's binary.
func (r release) program(t *testing.T) string {
	t.Helper()
	return r.path(t, "semanode")
}

// pythonPath returns the directory that contains the version's Python package.
func (r release) pythonPath(t *testing.T) string {
	t.Helper()
	if r == current {
		return currentPythonPath
	}
	return r.path(t, "python")
}

type pair struct{ client, node release }

// forPairs runs a parallel subtest for each combination of a client and a node that involves this version.
func forPairs(t *testing.T, test func(*testing.T, pair)) {
	t.Helper()
	for _, p := range []pair{{previous, current}, {current, previous}, {current, current}} {
		t.Run(p.client.commit+" calls "+p.node.commit, func(t *testing.T) {
			t.Parallel()
			test(t, p)
		})
	}
}
