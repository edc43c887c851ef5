package repotest

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/semanode/sema/internal/testutil"
)

// The compiler generates the methods of a generic type again in every package that can reach the type. For the B-trees
// of fsm.Machine, that would take seconds per package, also in users' programs. See fsm/tree.go.
func TestOnlyFSMCompilesTheBTree(t *testing.T) {
	t.Chdir(root)
	testutil.SkipRace(t)
	testutil.Slow(t)
	const (
		fsm          = "github.com/semanode/sema/fsm"
		methodSymbol = "github.com/tidwall/btree.(*BTreeG["
		format       = "{{if .Module}}{{if .Module.Main}}{{.ImportPath}} {{.Export}}\n{{end}}{{end}}"
	)
	var stderr strings.Builder
	list := exec.CommandContext(t.Context(), "go", "list", "-deps", "-export", "-f", format, "./testcluster", "./sematest")
	list.Stderr = &stderr
	output, err := list.Output()
	if err != nil {
		t.Fatalf("go list: %v\n%s", err, &stderr)
	}
	if _, err := os.ReadDir("fsm"); err != nil { // makes the test cache track the files of fsm
		t.Fatal(err)
	}

	var compilers []string
	for line := range strings.Lines(string(output)) {
		pkg, archive, _ := strings.Cut(strings.TrimSpace(line), " ")
		if strings.Contains(read(t, archive), methodSymbol) {
			compilers = append(compilers, pkg)
		}
	}
	if len(compilers) != 1 || compilers[0] != fsm {
		t.Errorf("these packages contain the B-tree's methods: %v; want only %s", compilers, fsm)
	}
}
