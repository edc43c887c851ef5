package repotest

import (
	"strings"
	"testing"
)

// Running nodes, clients and alert rules of 52aee04e send their users to the current manual.
func TestLinksOfPreviousReleaseResolve(t *testing.T) {
	t.Chdir(root)
	for line := range strings.Lines(read(t, "tests/repotest/testdata/released_links.txt")) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		page, anchor, hasAnchor := strings.Cut(strings.TrimSpace(line), "#")
		anchors := headings(t, page)
		if hasAnchor && !anchors[anchor] {
			t.Errorf("the previous release links to #%s, but %s has no such heading", anchor, page)
		}
	}
}
