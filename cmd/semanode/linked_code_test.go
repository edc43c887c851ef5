package main

import (
	"os"
	"regexp"
	"testing"

	"github.com/semanode/sema/internal/testutil"
)

// SECURITY.md states which parts of two modules the program links. The test binary contains all of the
// program's functions, and their names remain in it for stack traces even if it has no symbol table.
func TestFlaggedModulesAreLinkedOnlyInPart(t *testing.T) {
	testutil.SkipRace(t)
	path, err := os.Executable()
	testutil.Must(t, err)
	binary, err := os.ReadFile(path)
	testutil.Must(t, err)

	for _, tc := range []struct{ pattern, allowed string }{
		{`golang\.org/x/net/http2\.\(\*(Framer|Server|serverConn|Transport|ClientConn)\)\.`, "Framer"},
		{`github\.com/coreos/etcd/([\w/]+)\.`, "pkg/fileutil"},
	} {
		linked := map[string]bool{}
		for _, match := range regexp.MustCompile(tc.pattern).FindAllSubmatch(binary, -1) {
			linked[string(match[1])] = true
		}
		if len(linked) != 1 || !linked[tc.allowed] {
			t.Errorf("%s matches %v, want only %s: remove the new dependency or update SECURITY.md", tc.pattern, linked, tc.allowed)
		}
	}
}
