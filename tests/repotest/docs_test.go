package repotest

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/semanode/sema/internal/testutil"
)

var (
	inlineCode = regexp.MustCompile("`[^`]+`")
	pathInText = regexp.MustCompile(`[\w.-]+(?:/[\w.-]+)+|[\w-]+\.go\b`)
	nameInText = regexp.MustCompile(`\b([a-z]+)\.([A-Z]\w*)(?:\.([A-Z]\w*))?`)
	pageInText = regexp.MustCompile(`(docs/[\w/-]+\.(?:md|svg|png|json)|deploy/\w+/README\.md)(?:#([\w-]+))?`)

	pythonConstant = regexp.MustCompile(`"([A-Z_]+)"`) // an entry of __all__
)

// Every file, package and exported name that the documentation mentions exists. A test in cmd/semanode
// checks commands, flags and variables.
func TestDocumentedFilesAndNames(t *testing.T) {
	t.Chdir(root)
	testutil.SkipRace(t)
	testutil.Slow(t)
	sources := make(map[string]bool) // by base name
	exported := make(map[string]map[string]bool)
	walk(t, func(path string) {
		sources[filepath.Base(path)] = true
		if strings.HasSuffix(path, ".go") && !strings.HasSuffix(path, "_test.go") {
			addExported(t, path, exported)
		}
	})
	// The Python client also has a module named fence.
	for _, name := range pythonConstant.FindAllStringSubmatch(read(t, "python/semanode/fence/__init__.py"), -1) {
		exported["fence"][name[1]] = true
	}
	n := 0
	for _, page := range documentation(t) {
		for _, code := range inlineCode.FindAllString(codeBlock.ReplaceAllString(read(t, page), ""), -1) {
			for _, path := range pathInText.FindAllString(code, -1) {
				path = strings.TrimSuffix(path, "/...")
				first, _, nested := strings.Cut(path, "/")
				if _, err := os.Stat(first); nested && err != nil {
					continue // a path in a data directory or in another project
				}
				n++
				if _, err := os.Stat(path); !sources[path] && err != nil {
					t.Errorf("%s names %s: %v", page, path, err)
				}
			}
			for _, name := range nameInText.FindAllStringSubmatch(code, -1) {
				names := exported[name[1]]
				if names == nil {
					continue // a package of another module
				}
				n++
				unknownMember := name[3] != "" && !names[name[3]]
				if !names[name[2]] || unknownMember {
					t.Errorf("%s names %s, which package %s does not export", page, name[0], name[1])
				}
			}
		}
	}
	if n < 100 {
		t.Errorf("only %d names were found", n)
	}
}

// Every page, heading and asset of the manual that any text file mentions exists.
func TestMentionedPagesExist(t *testing.T) {
	t.Chdir(root)
	testutil.SkipRace(t)
	testutil.Slow(t)
	walk(t, func(path string) {
		text := read(t, path)
		isBinary := strings.ContainsRune(text, 0)
		if isBinary {
			return
		}
		for _, page := range pageInText.FindAllStringSubmatch(text, -1) {
			if _, err := os.Stat(page[1]); err != nil {
				t.Errorf("%s: %v", path, err)
			} else if page[2] != "" && !headings(t, page[1])[page[2]] {
				t.Errorf("%s: %s has no heading #%s", path, page[1], page[2])
			}
		}
	})
}

func TestAdoptionGuideShowsTestedCode(t *testing.T) {
	t.Chdir(root)
	blocks := codeBlock.FindAllString(read(t, "docs/guides/adopting.md"), -1)
	if len(blocks) == 0 {
		t.Fatal("found no code block")
	}
	for _, block := range blocks {
		excerpt := strings.TrimSuffix(strings.TrimPrefix(block, "```go"), "```")
		if !strings.Contains(read(t, "examples/adopting_test.go"), excerpt) {
			t.Errorf("examples/adopting_test.go does not contain this excerpt:%s", excerpt)
		}
	}
}

// walk calls visit with every file of the repository that is not hidden, test data, build output or an npm dependency.
// The CI directories do not count as hidden.
func walk(t *testing.T, visit func(path string)) {
	t.Helper()
	err := filepath.WalkDir(".", func(path string, entry fs.DirEntry, err error) error {
		hidden := strings.HasPrefix(entry.Name(), ".") && !slices.Contains([]string{".", ".ci", ".github"}, path)
		switch {
		case err != nil:
			return err
		case entry.IsDir() && (hidden || slices.Contains([]string{"testdata", "node_modules", "target", "build", "dist"}, entry.Name())):
			return filepath.SkipDir
		case entry.Type().IsRegular() && !hidden:
			visit(filepath.ToSlash(path))
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// addExported adds a file's declared names, including fields and methods, to those of its package.
func addExported(t *testing.T, path string, exported map[string]map[string]bool) {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	names := exported[file.Name.Name]
	if names == nil {
		names = make(map[string]bool)
		exported[file.Name.Name] = names
	}
	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.FuncDecl:
			names[n.Name.Name] = true
			return false
		case *ast.TypeSpec:
			names[n.Name.Name] = true
		case *ast.ValueSpec:
			for _, name := range n.Names {
				names[name.Name] = true
			}
		case *ast.Field:
			for _, name := range n.Names {
				names[name.Name] = true
			}
		}
		return true
	})
}
