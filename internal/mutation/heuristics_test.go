package mutation

import (
	"path/filepath"
	"regexp"
	"testing"
)

// The pages on the clients' transports name the test of each heuristic, which must exist like that of a mutation.
func TestHeuristicsNameExistingTests(t *testing.T) {
	for _, page := range []struct {
		file, framework string
		reference       *regexp.Regexp
	}{
		{"python-transport.md", "pytest", regexp.MustCompile("`(tests/[\\w/]+\\.py)::(\\w+)")},
		{"typescript-transport.md", "node", regexp.MustCompile("`(test/[\\w.-]+\\.js): ([^`]+)`")},
	} {
		references := page.reference.FindAllStringSubmatch(readFile(t, filepath.Join(checkout, "docs", "internals", page.file)), -1)
		if len(references) == 0 {
			t.Errorf("%s names no test", page.file)
		}
		for _, match := range references {
			if !isDeclared(t, test{framework: page.framework, place: match[1], name: match[2]}) {
				t.Errorf("%s names a test that does not exist: %s", page.file, match[0])
			}
		}
	}
}
