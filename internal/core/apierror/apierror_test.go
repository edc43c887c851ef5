package apierror_test

import (
	"context"
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"strings"
	"testing"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/core/apierror"
)

// Every error that package sema exports is the one of the same name here, and has the comment to which
// docs/clients/go.md refers.
func TestExportedErrorsAreDocumented(t *testing.T) {
	file, err := parser.ParseFile(token.NewFileSet(), "../../../errors.go", nil, parser.ParseComments)
	if err != nil {
		t.Fatal(err)
	}
	var exported []string
	for _, decl := range file.Decls {
		if d, ok := decl.(*ast.GenDecl); ok && d.Tok == token.VAR {
			for _, spec := range d.Specs {
				value := spec.(*ast.ValueSpec)
				name := value.Names[0].Name
				if !strings.HasPrefix(value.Doc.Text(), name+" ") {
					t.Errorf("sema.%s has no comment", name)
				}
				if got, want := types.ExprString(value.Values[0]), "apierror."+name; got != want {
					t.Errorf("sema.%s is %s, want %s", name, got, want)
				}
				exported = append(exported, name)
			}
		}
	}
	if got := len(apierror.All()); got != len(exported) {
		t.Errorf("%d errors are listed, but %d are exported: %v", got, len(exported), exported)
	}
}

func TestFromContextMatchesErrorAndCause(t *testing.T) {
	why := errors.New("no longer wanted")
	ctx, cancel := context.WithCancelCause(t.Context())
	cancel(why)
	err := apierror.WithKind(sema.ErrNoLeader, apierror.FromContext(ctx))
	if !errors.Is(err, context.Canceled) || !errors.Is(err, why) || !errors.Is(err, sema.ErrNoLeader) || err.Error() != "context canceled: no longer wanted" {
		t.Errorf("got %v", err)
	}
	if !apierror.Documented(err) || apierror.Documented(why) {
		t.Error("Documented must match the wrapped error but not the bare cause")
	}
}

func TestFromContextNeverMatchesAResponse(t *testing.T) {
	own := errors.New("the job failed")
	for _, response := range []error{sema.ErrNotHeld, sema.ErrNotFound, sema.ErrAttemptFinished, sema.ErrFull} {
		// The second cause is the error of a canceled call that has also received a response.
		for _, cause := range []error{errors.Join(own, response), errors.Join(own, response, context.Canceled)} {
			ctx, cancel := context.WithCancelCause(t.Context())
			cancel(cause)
			err := apierror.FromContext(ctx)
			if errors.Is(err, response) {
				t.Errorf("%q matches the response", err)
			}
			if !errors.Is(err, context.Canceled) || !errors.Is(err, cause) || !errors.Is(err, own) {
				t.Errorf("%q does not match the cancellation and the rest of its cause", err)
			}
		}
	}
}
