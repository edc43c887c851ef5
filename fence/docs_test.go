package fence

import (
	"os"
	"strings"
	"testing"
)

// Programs in other languages copy these statements from the manual.
func TestManualShowsHolderStatements(t *testing.T) {
	page, err := os.ReadFile("../docs/fencing.md")
	if err != nil {
		t.Fatal(err)
	}
	squeeze := func(s string) string { return strings.Join(strings.Fields(s), " ") }
	for _, statement := range []string{strings.TrimPrefix(HoldersSchema, Schema+";"), rejectFormer, advanceFence, enter} {
		if !strings.Contains(squeeze(string(page)), squeeze(statement)) {
			t.Errorf("docs/fencing.md does not show\n%s", statement)
		}
	}
}
