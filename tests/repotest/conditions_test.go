package repotest

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"testing"

	"github.com/semanode/sema/internal/testutil"
)

// A condition such as a || b && c is easy to misread. The test only parses the files, so it covers every module and
// every build tag. In Java, Error Prone's OperatorPrecedence rejects such conditions.
func TestConditionsDoNotMixAndWithOr(t *testing.T) {
	t.Chdir(root)
	testutil.SkipRace(t)
	walk(t, func(path string) {
		if filepath.Ext(path) != ".go" {
			return
		}
		positions := token.NewFileSet()
		file, err := parser.ParseFile(positions, path, nil, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		if ast.IsGenerated(file) {
			return
		}
		for node := range ast.Preorder(file) {
			or, ok := node.(*ast.BinaryExpr)
			if ok && or.Op == token.LOR && (isAnd(or.X) || isAnd(or.Y)) {
				t.Errorf("%s: the condition mixes && and || without parentheses: name its parts, or return early",
					positions.Position(or.OpPos))
			}
		}
	})
}

// isAnd reports whether expr has the form a && b, without enclosing parentheses.
func isAnd(expr ast.Expr) bool {
	binary, ok := expr.(*ast.BinaryExpr)
	return ok && binary.Op == token.LAND
}
