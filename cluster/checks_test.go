package cluster_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// The fields of a check show all that it can touch only as long as none of them is the whole node or configuration.
func TestOnlyAdaptersHoldTheNode(t *testing.T) {
	t.Parallel()
	adapters := []string{"backend", "peerBackend", "replicatedMachine", "meteredSnapshot"}
	forbidden := append([]string{"Node", "Config"}, adapters...)
	for _, spec := range productSyntax[*ast.TypeSpec](t) {
		name := spec.Name.Name
		structure, isStruct := spec.Type.(*ast.StructType)
		if !isStruct || name == "Node" || slices.Contains(adapters, name) {
			continue
		}
		for _, field := range structure.Fields.List {
			if held := typeName(field.Type); slices.Contains(forbidden, held) {
				t.Errorf("%s holds a %s: give it only the fields that it uses; see checks.go", name, held)
			}
		}
	}
}

// A method of Node may wait in a loop only for its caller or for the node's lifecycle.
func TestNodeHasNoBackgroundLoops(t *testing.T) {
	t.Parallel()
	allowed := []string{"WaitLeader", "WaitReady", "awaitApplied", "awaitCatchUp", "catchUp", "retry", "lead", "awaitRaft"}
	for _, method := range productSyntax[*ast.FuncDecl](t) {
		if method.Recv == nil || slices.Contains(allowed, method.Name.Name) {
			continue
		}
		receiver := typeName(method.Recv.List[0].Type)
		reachesNode := receiver == "Node" || receiver == "backend"
		if reachesNode && slices.ContainsFunc(findSyntax[*ast.ForStmt](method), loopWaits) {
			t.Errorf("%s.%s waits in a loop: make a background check a type; see checks.go", receiver, method.Name.Name)
		}
	}
}

// loopWaits reports whether a loop contains a select statement or a sleep.
func loopWaits(loop *ast.ForStmt) bool {
	sleeps := func(s *ast.SelectorExpr) bool { return s.Sel.Name == "Sleep" }
	return len(findSyntax[*ast.SelectStmt](loop)) > 0 || slices.ContainsFunc(findSyntax[*ast.SelectorExpr](loop), sleeps)
}

func typeName(expr ast.Expr) string { return strings.TrimPrefix(types.ExprString(expr), "*") }

// productSyntax returns all syntax nodes of type T in this package, except in its tests.
func productSyntax[T ast.Node](t *testing.T) (found []T) {
	t.Helper()
	paths, err := filepath.Glob("*.go")
	if err != nil || len(paths) == 0 {
		t.Fatalf("found %d Go files: %v", len(paths), err)
	}
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		found = append(found, findSyntax[T](file)...)
	}
	return found
}

// findSyntax returns all syntax nodes of type T within root.
func findSyntax[T ast.Node](root ast.Node) (found []T) {
	for node := range ast.Preorder(root) {
		if match, ok := node.(T); ok {
			found = append(found, match)
		}
	}
	return found
}
