package fence

import (
	"os"
	"strings"
	"testing"
)

// Programs in other languages copy these statements from the manual.
func TestManualShowsStatements(t *testing.T) {
	squeeze := func(s string) string { return strings.Join(strings.Fields(s), " ") }
	for path, statements := range map[string][]string{
		"docs/guides/fencing.md":         {Schema},
		"docs/guides/fencing-details.md": {MySQLSchema, advance, mysqlLockRow, mysqlReadLatest, mysqlReadSnapshot, mysqlStoreToken},
		"docs/guides/fencing-shared.md":  {rejectFormer, advanceFence, enter},
		"examples/fencing/holders.sql":   {HoldersSchema},
	} {
		page, err := os.ReadFile("../" + path)
		if err != nil {
			t.Fatal(err)
		}
		for _, statement := range statements {
			if !strings.Contains(squeeze(string(page)), squeeze(statement)) {
				t.Errorf("%s does not show\n%s", path, statement)
			}
		}
	}
	if !strings.Contains(squeeze(HoldersSchema), squeeze(Schema)) {
		t.Error("HoldersSchema and Schema define sema_fence differently")
	}
}
