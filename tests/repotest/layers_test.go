package repotest

import (
	"go/parser"
	"go/token"
	"os"
	"path"
	"slices"
	"strings"
	"testing"
)

// The table in docs/internals/architecture.md lists every folder of the main module, before the folders that it imports.
func TestImportsFollowLayers(t *testing.T) {
	t.Chdir(root)
	_, table, _ := strings.Cut(read(t, "docs/internals/architecture.md"), "\n## Packages\n")
	table, _, _ = strings.Cut(table, "|\n\n")
	var layers []string
	for row := range strings.Lines(table) {
		firstCell, _, _ := strings.Cut(row, " | ")
		for _, name := range inlineCode.FindAllString(firstCell, -1) {
			layers = append(layers, strings.Trim(name, "`"))
		}
	}
	checkOrder(t, layers, func(dir string) string {
		if dir == "." {
			return "sema"
		}
		if inner, isInternal := strings.CutPrefix(dir, "internal/"); isInternal {
			return "internal/" + firstElement(inner)
		}
		return firstElement(dir)
	})
}

// The packages in cluster/internal have an order too.
func TestNodePackagesFollowOrder(t *testing.T) {
	t.Chdir(root)
	order := []string{"metrics", "diskspace", "leader", "history", "waiters", "watch", "capacity", "datadir", "consensus", "disklog"}
	checkOrder(t, order, func(dir string) string {
		inner, isPart := strings.CutPrefix(dir, "cluster/internal/")
		if isPart && slices.Contains(order, inner) {
			return inner
		}
		return ""
	})
}

// checkOrder checks that order lists exactly the units that exist, and that none imports an earlier one. unitOf returns the
// unit of a directory, or "" if the directory is exempt.
func checkOrder(t *testing.T, order []string, unitOf func(dir string) string) {
	t.Helper()
	exists := map[string]bool{}
	for file, imports := range productImports(t) {
		from := unitOf(path.Dir(file))
		if from == "" {
			continue
		}
		exists[from] = true
		position := slices.Index(order, from)
		if position < 0 {
			t.Errorf("%s is in %s, which is not listed", file, from)
			continue
		}
		for _, imported := range imports {
			if to := unitOf(imported); slices.Contains(order[:position], to) {
				t.Errorf("%s imports %s, but %s is listed before %s", file, imported, to, from)
			}
		}
	}
	for _, unit := range order {
		if !exists[unit] {
			t.Errorf("%s is listed, but has no Go code", unit)
		}
	}
}

// productImports returns the directories of Sema that each Go file of the main module imports. It leaves out tests.
func productImports(t *testing.T) map[string][]string {
	t.Helper()
	imports := map[string][]string{}
	walk(t, func(name string) {
		isProduct := path.Ext(name) == ".go" && !strings.HasSuffix(name, "_test.go")
		if !isProduct || !inMainModule(name) {
			return
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.ImportsOnly)
		if err != nil {
			t.Fatal(err)
		}
		var dirs []string
		for _, spec := range file.Imports {
			if rest, isOwn := strings.CutPrefix(strings.Trim(spec.Path.Value, `"`), "github.com/semanode/sema"); isOwn {
				dirs = append(dirs, path.Join(".", rest))
			}
		}
		imports[name] = dirs
	})
	return imports
}

func inMainModule(file string) bool {
	for dir := path.Dir(file); dir != "."; dir = path.Dir(dir) {
		if _, err := os.Stat(path.Join(dir, "go.mod")); err == nil {
			return false
		}
	}
	return true
}

func firstElement(dir string) string {
	first, _, _ := strings.Cut(dir, "/")
	return first
}
