package client_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/server/access"
	"github.com/semanode/sema/internal/testutil"
)

func wantNoToken(t *testing.T, token string, value any) {
	t.Helper()
	for _, verb := range []string{"%v", "%+v", "%#v", "%s"} {
		if text := fmt.Sprintf(verb, value); strings.Contains(text, token) {
			t.Errorf("%s of %T shows the access token: %s", verb, value, text)
		}
	}
	switch err := value.(type) {
	case interface{ Unwrap() error }:
		wantNoToken(t, token, err.Unwrap())
	case interface{ Unwrap() []error }:
		for _, cause := range err.Unwrap() {
			wantNoToken(t, token, cause)
		}
	}
}

func TestPrintedValuesOmitAccessToken(t *testing.T) {
	virtual(func(t *testing.T) {
		token := string(access.NewToken())
		node := serve(t, nil)
		c := dialWith(t, client.Config{Endpoints: []string{node.addr}, Token: token, InsecureToken: true})
		for _, rejection := range []error{sema.ErrDenied, sema.ErrUnauthenticated} {
			node.Intercept(func(context.Context, any, func() error) error { return rejection })
			_, err := c.Acquire(t.Context(), "job", "me", timeout)
			if !errors.Is(err, rejection) {
				t.Fatalf("got %v, want %v", err, rejection)
			}
			wantNoToken(t, token, err)
		}

		node.failNext()
		l := lock(t, c, "job", client.LockOptions{})
		node.kill()
		<-l.Context().Done()
		wantNoToken(t, token, context.Cause(l.Context()))

		// Printing reads fields without their mutexes, so the client's goroutines must have stopped.
		testutil.Must(t, c.Close())
		synctest.Wait()
		wantNoToken(t, token, c)
		wantNoToken(t, token, l)
	})(t)
}

func TestConfigErrorsOmitAccessToken(t *testing.T) {
	token := string(access.NewToken())
	_, malformed := client.New(client.Config{Token: token + "!"})
	_, twoSources := client.New(client.Config{Token: token, TokenSource: client.TokenFile("token")})
	_, tokenAsPath := client.TokenFile(token)()
	if !errors.Is(tokenAsPath, fs.ErrNotExist) || !errors.As(tokenAsPath, new(*fs.PathError)) {
		t.Errorf("%v does not match its cause", tokenAsPath)
	}
	for i, err := range []error{malformed, twoSources, tokenAsPath} {
		if err == nil {
			t.Errorf("case %d returned no error", i)
		}
		wantNoToken(t, token, err)
	}
}
