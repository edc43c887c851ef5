// Package repotest checks the repository as a whole: its layout, and that the documentation matches the code.
package repotest

import (
	"go/parser"
	"go/token"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/semanode/sema/internal/testutil"
)

// root is the repository's root. Each test changes to it, because the test cache does not track a change of directory
// in TestMain.
const root = "../.."

// Test support is not linked into programs. Examples and the conformance suite are tests themselves.
func TestProductCodeDoesNotImportTestutil(t *testing.T) {
	t.Chdir(root)
	testutil.SkipRace(t)
	allowed := regexp.MustCompile(`_test\.go$|^(internal/testutil|examples/internal|tests/conformance|deploy/internal)/|/testdata/`)
	walk(t, func(path string) {
		if filepath.Ext(path) != ".go" || allowed.MatchString(filepath.ToSlash(path)) {
			return
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.ImportsOnly)
		if err != nil {
			t.Fatal(err)
		}
		for _, imported := range file.Imports {
			if strings.Contains(imported.Path.Value, "/internal/testutil") {
				t.Errorf("%s imports %s", path, imported.Path.Value)
			}
		}
	})
}

// "go test -run" succeeds if no test matches, so a renamed test would silently drop out of a CI step
// or a documented command.
func TestNamedTestsExist(t *testing.T) {
	t.Chdir(root)
	testutil.SkipRace(t)
	testutil.Slow(t)
	declaration := regexp.MustCompile(`(?m)^func (Test\w+)\(`)
	var declared []string
	walk(t, func(path string) {
		if filepath.Ext(path) == ".go" {
			for _, match := range declaration.FindAllStringSubmatch(read(t, path), -1) {
				declared = append(declared, match[1])
			}
		}
	})
	steps, err := filepath.Glob(".ci/steps/*")
	if err != nil || len(steps) == 0 {
		t.Fatalf("found %d CI steps: %v", len(steps), err)
	}
	mention := regexp.MustCompile(`\bTest[A-Z]\w+`)
	for _, path := range slices.Concat(documentation(t), steps, []string{"Makefile", "tests/compat/check"}) {
		for _, name := range mention.FindAllString(withoutGoExamples(read(t, path)), -1) {
			if !slices.ContainsFunc(declared, func(test string) bool { return strings.HasPrefix(test, name) }) {
				t.Errorf("%s names %s, but no test starts with that name", path, name)
			}
		}
	}
}

// withoutGoExamples removes the Go examples from a page, because they may declare their own tests.
func withoutGoExamples(page string) string {
	return regexp.MustCompile("(?s)```go\n.*?```").ReplaceAllString(page, "")
}
