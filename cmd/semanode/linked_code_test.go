package main

import (
	"os"
	"regexp"
	"testing"

	"github.com/semanode/sema/internal/testutil"
)

// SECURITY.md states which part of etcd the program links. The test binary contains all of the
// program's functions, and their names remain in it for stack traces even if it has no symbol table.
func TestEtcdIsLinkedOnlyInPart(t *testing.T) {
	testutil.SkipRace(t)
	path, err := os.Executable()
	testutil.Must(t, err)
	binary, err := os.ReadFile(path)
	testutil.Must(t, err)

	linked := map[string]bool{}
	for _, match := range regexp.MustCompile(`github\.com/coreos/etcd/([\w/]+)\.`).FindAllSubmatch(binary, -1) {
		linked[string(match[1])] = true
	}
	if len(linked) != 1 || !linked["pkg/fileutil"] {
		t.Errorf("linked packages of etcd: %v, want only pkg/fileutil: remove the new dependency or update SECURITY.md", linked)
	}
}
