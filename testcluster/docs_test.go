package testcluster_test

import (
	"os"
	"strings"
	"testing"

	"github.com/semanode/sema/testcluster"
)

// docs/testing.md lists every fault.
func TestDocumentationListsAllFaults(t *testing.T) {
	doc, err := os.ReadFile("../docs/testing.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range testcluster.Faults() {
		if !strings.Contains(string(doc), "`"+f.Name+"`") {
			t.Errorf("docs/testing.md does not list the fault %s: %s", f.Name, f.About)
		}
	}
}
