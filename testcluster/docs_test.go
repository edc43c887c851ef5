package testcluster_test

import (
	"os"
	"strings"
	"testing"

	"github.com/semanode/sema/testcluster"
)

// The package comment lists every fault.
func TestDocumentationListsAllFaults(t *testing.T) {
	doc, err := os.ReadFile("doc.go")
	if err != nil {
		t.Fatal(err)
	}
	_, list, _ := strings.Cut(string(doc), "built-in faults:")
	for _, f := range testcluster.Faults() {
		if !strings.Contains(list, " "+f.Name+",") && !strings.Contains(list, " "+f.Name+".") {
			t.Errorf("doc.go does not list the fault %s: %s", f.Name, f.About)
		}
	}
}
