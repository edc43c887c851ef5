package transport_test

import (
	"go/ast"
	"go/doc"
	"go/parser"
	"go/token"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/semanode/sema/internal/testutil"
)

// TestAliasDocsNameAllMembers checks the comments of types that are aliases for internal types. For an alias, go doc
// shows neither fields nor methods, so the comment is their only public documentation.
func TestAliasDocsNameAllMembers(t *testing.T) {
	testutil.Slow(t)
	internal := map[string]map[string]*doc.Type{}
	for name, alias := range documentedTypes(t, ".") {
		spec := alias.Decl.Specs[0].(*ast.TypeSpec)
		target, ok := spec.Type.(*ast.SelectorExpr)
		if !ok || !spec.Assign.IsValid() {
			continue
		}
		pkg := target.X.(*ast.Ident).Name
		if pkg == "sema" {
			continue // public, so it has its own documentation
		}
		if internal[pkg] == nil {
			internal[pkg] = documentedTypes(t, filepath.Join("..", "internal", pkg))
		}
		words := regexp.MustCompile(`\w+`).FindAllString(alias.Doc, -1)
		for _, member := range exportedMembers(internal[pkg][target.Sel.Name]) {
			if !slices.Contains(words, member) {
				t.Errorf("the comment of %s does not mention %s", name, member)
			}
		}
	}
	if len(internal) == 0 {
		t.Error("found no aliases")
	}
}

// documentedTypes returns the exported types of the package in dir, by name.
func documentedTypes(t *testing.T, dir string) map[string]*doc.Type {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(dir, "*.go"))
	if err != nil || len(paths) == 0 {
		t.Fatalf("no Go files in %s: %v", dir, err)
	}
	fset := token.NewFileSet()
	var files []*ast.File
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(fset, path, nil, parser.ParseComments)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, file)
	}
	pkg, err := doc.NewFromFiles(fset, files, dir)
	if err != nil {
		t.Fatal(err)
	}
	types := map[string]*doc.Type{}
	for _, typ := range pkg.Types {
		types[typ.Name] = typ
	}
	return types
}

// exportedMembers returns the names of a type's methods, fields and embedded types. Package doc has already removed
// the unexported ones.
func exportedMembers(typ *doc.Type) (names []string) {
	for _, method := range typ.Methods {
		names = append(names, method.Name)
	}
	var fields []*ast.Field
	switch def := typ.Decl.Specs[0].(*ast.TypeSpec).Type.(type) {
	case *ast.StructType:
		fields = def.Fields.List
	case *ast.InterfaceType:
		fields = def.Methods.List
	}
	for _, field := range fields {
		for _, name := range field.Names {
			names = append(names, name.Name)
		}
		if embedded, ok := field.Type.(*ast.Ident); ok && field.Names == nil {
			names = append(names, embedded.Name)
		}
	}
	return names
}
