//go:build ignore

// Apidiff lists the changes between two versions of a module that can break programs that import
// it.
//
//	go run -modfile=tools/go.mod tests/compat/apidiff.go OLD NEW
//
// OLD and NEW are directories with the sources of the module. It uses golang.org/x/exp/apidiff. The
// command of that package loads all dependencies again for each package, which takes five times as
// long, and it rejects a type that has moved to an internal package and left an alias behind.
package main

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"

	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/go/packages"
)

func main() {
	if len(os.Args) != 3 {
		fmt.Fprintln(os.Stderr, "usage: apidiff OLD NEW")
		os.Exit(2)
	}
	before, errBefore := importable(os.Args[1])
	after, errAfter := importable(os.Args[2])
	if err := errors.Join(errBefore, errAfter); err != nil {
		fmt.Fprintln(os.Stderr, "apidiff:", err)
		os.Exit(1)
	}
	adoptMovedTypes(before, after)
	adoptInternalTypes(before)
	adoptInternalTypes(after)
	dropInternalPaths(before)
	dropInternalPaths(after)
	for _, change := range incompatible(before, after) {
		fmt.Println(change)
	}
}

func incompatible(before, after map[string]*types.Package) (changes []string) {
	for path, old := range before {
		now := after[path]
		if now == nil {
			changes = append(changes, path+": package removed")
			continue
		}
		for _, c := range apidiff.Changes(old, now).Changes {
			if !c.Compatible {
				changes = append(changes, path+": "+c.Message)
			}
		}
	}
	slices.Sort(changes)
	return changes
}

// importable returns the packages of the module in dir that other modules can import.
func importable(dir string) (map[string]*types.Package, error) {
	loaded, err := packages.Load(&packages.Config{
		Dir: dir,
		// Load the dependencies from source, because only a few Go versions can read a compiler's
		// export data.
		Mode:      packages.LoadTypes | packages.NeedDeps,
		Fset:      fileSet,
		ParseFile: parseDeclarations,
	}, "./...")
	if err != nil {
		return nil, err
	}
	found := map[string]*types.Package{}
	for _, p := range loaded {
		if p.Name == "main" || len(p.GoFiles) == 0 || isInternal(p.PkgPath) {
			continue
		}
		err = errors.Join(err, loadErrors(p))
		found[p.PkgPath] = p.Types
	}
	if err == nil && len(found) == 0 {
		err = fmt.Errorf("%s has no packages", dir)
	}
	return found, err
}

// The versions share the syntax trees of the standard library and of their common dependencies.
var (
	fileSet = token.NewFileSet()
	parsed  sync.Map // from file name to *ast.File
)

// parseDeclarations parses a file and replaces the body of each function with "for {}", which is valid for any signature.
// The bodies do not affect the API, and checking their types would take most of the time.
func parseDeclarations(fset *token.FileSet, name string, source []byte) (*ast.File, error) {
	if file, ok := parsed.Load(name); ok {
		return file.(*ast.File), nil
	}
	file, err := parser.ParseFile(fset, name, source, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	for _, decl := range file.Decls {
		if function, ok := decl.(*ast.FuncDecl); ok && function.Body != nil {
			function.Body.List = []ast.Stmt{&ast.ForStmt{Body: &ast.BlockStmt{}}}
		}
	}
	parsed.Store(name, file)
	return file, nil
}

// loadErrors returns the errors of a package. It omits soft type errors, because parseDeclarations leaves imports unused.
func loadErrors(p *packages.Package) (err error) {
	for _, e := range p.Errors {
		if e.Kind != packages.TypeError {
			err = errors.Join(err, e)
		}
	}
	for _, e := range p.TypeErrors {
		if !e.Soft {
			err = errors.Join(err, e)
		}
	}
	return err
}

// adoptMovedTypes handles a type that has moved between public packages and left an alias of the same name. The type
// appears to be declared at the alias, so that its fields and methods are compared with those of the old version.
func adoptMovedTypes(before, after map[string]*types.Package) {
	for path, pkg := range after {
		for _, name := range pkg.Scope().Names() {
			alias, ok := pkg.Scope().Lookup(name).Type().(*types.Alias)
			if !ok || !declaresType(before[path], name) {
				continue
			}
			if named, ok := alias.Rhs().(*types.Named); ok && named.Obj().Name() == name && isPublic(after, named.Obj().Pkg()) {
				*named.Obj() = *types.NewTypeName(named.Obj().Pos(), pkg, name, named.Origin())
			}
		}
	}
}

// declaresType reports whether pkg, which may be nil, declares the name as a type that is not an alias.
func declaresType(pkg *types.Package, name string) bool {
	if pkg == nil {
		return false
	}
	obj, ok := pkg.Scope().Lookup(name).(*types.TypeName)
	return ok && !obj.IsAlias()
}

func isPublic(public map[string]*types.Package, pkg *types.Package) bool {
	return pkg != nil && public[pkg.Path()] == pkg
}

// adoptInternalTypes makes the internal types that importing programs can use appear to be declared in the public
// packages. A type that has an alias takes the name of its first alias. An embedded type without an alias cannot be named
// by importers, so only its members matter, not its package.
//
// Package apidiff compares the fields and methods of a type only if the package under comparison declares it. Other
// types are compared by package path and name.
func adoptInternalTypes(public map[string]*types.Package) {
	var exported []*types.TypeName
	for _, path := range slices.Sorted(maps.Keys(public)) {
		pkg := public[path]
		for _, name := range pkg.Scope().Names() {
			if obj, ok := pkg.Scope().Lookup(name).(*types.TypeName); ok && obj.Exported() {
				exported = append(exported, obj)
			}
		}
	}
	for _, obj := range exported {
		if alias, ok := obj.Type().(*types.Alias); ok {
			adopt(alias.Rhs(), obj.Pkg(), obj.Name())
		}
	}
	for _, obj := range exported {
		fields, ok := obj.Type().Underlying().(*types.Struct)
		if !ok {
			continue
		}
		for field := range fields.Fields() {
			typ := field.Type()
			if pointer, ok := typ.(*types.Pointer); ok {
				typ = pointer.Elem()
			}
			if field.Exported() && field.Embedded() {
				// The name must be unexported, or apidiff would expect to find it in the package's scope.
				adopt(typ, obj.Pkg(), "embedded "+obj.Name()+"."+field.Name())
			}
		}
	}
}

// dropInternalPaths identifies the remaining internal types by the name of their package instead of its path. Programs
// cannot import such a package, so it may move.
func dropInternalPaths(public map[string]*types.Package) {
	for _, pkg := range public {
		for _, imported := range pkg.Imports() {
			withoutPath := types.NewPackage("internal/"+imported.Name(), imported.Name())
			for _, name := range imported.Scope().Names() {
				if declaresType(imported, name) {
					adopt(imported.Scope().Lookup(name).Type(), withoutPath, name)
				}
			}
		}
	}
}

// adopt moves typ to pkg if an internal package declares it. It overwrites the type's name in place, because all
// references to the type share that object.
func adopt(typ types.Type, pkg *types.Package, name string) {
	named, ok := typ.(*types.Named)
	if ok && named.Obj().Pkg() != nil && isInternal(named.Obj().Pkg().Path()) {
		*named.Obj() = *types.NewTypeName(named.Obj().Pos(), pkg, name, named.Origin())
	}
}

func isInternal(path string) bool {
	return slices.Contains(strings.Split(path, "/"), "internal")
}
