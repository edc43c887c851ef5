package dispatch

import (
	"context"
	"crypto/tls"
	"errors"
	"go/build"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/server/access"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/wire"
)

// grantingBackend grants every acquire without blocking.
type grantingBackend struct{ fakenode.Default }

func (grantingBackend) Start(s *wire.Started) bool {
	s.Info = sema.Info{Status: sema.Acquired, Token: 1}
	s.By.Answered()
	return true
}

type discard struct{}

func (discard) Queued(sema.Place) {}
func (discard) Completed()        {}

// authenticated returns a caller that may acquire any name, on a node that counts calls and clients.
func authenticated(tb testing.TB) *Caller {
	token := access.NewToken()
	file := filepath.Join(tb.TempDir(), "access.yaml")
	rules := `{identities: [{name: jobs, tokens: ["` + token.Hash().String() + `"], limits: {clients: 2}}],
		rules: [{who: [jobs], names: [""], rights: [acquire]}]}
`
	if err := os.WriteFile(file, []byte(rules), 0o600); err != nil {
		tb.Fatal(err)
	}
	control, err := access.Open(access.Config{File: file, Every: time.Hour, Settle: time.Millisecond})
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(control.Close)
	d := New(Config{Backend: grantingBackend{}, Access: control, Calls: NewCalls()})
	return d.Caller(Origin{TLS: new(tls.ConnectionState), Authorization: []string{"Bearer " + string(token)}})
}

// acquirer returns a function that dispatches an asynchronous acquire. It reuses one Call.
func acquirer(tb testing.TB, c *Caller) func() {
	async := c.Async(tb.Context())
	call := new(Call)
	now := time.Now()
	tb.Cleanup(async.Close)
	return func() {
		call.Started.Call = wire.Call{Method: wire.MethodAcquire, Name: "job", Attempt: sema.Attempt{Client: sema.ClientID{1}, Seq: 1}}
		if async.Start(call, now, discard{}); call.Err != nil {
			tb.Fatal(call.Err)
		}
	}
}

func TestAsyncCallAllocatesNothing(t *testing.T) {
	if n := testing.AllocsPerRun(100, acquirer(t, authenticated(t))); n != 0 {
		t.Errorf("authorizing and counting a call took %v allocations", n)
	}
}

func BenchmarkAsyncCall(b *testing.B) {
	acquire := acquirer(b, authenticated(b))
	for b.Loop() {
		acquire()
	}
}

func TestOnlyNodesMayNameForwarderAndAccount(t *testing.T) {
	claim := &wire.Account{Identity: "billing"}
	for _, fromNodes := range []bool{false, true} {
		d := New(Config{FromNodes: fromNodes})
		for _, tc := range []struct{ inOrigin, inCall *wire.Account }{{claim, nil}, {nil, claim}} {
			var r request
			r.begin(t.Context(), d.Caller(Origin{Forwarder: "n2", Account: tc.inOrigin}), cmdWait, time.Now())
			call := wire.Call{Method: wire.MethodWait, Account: tc.inCall, Forwarder: "n3"}
			r.admit(&call)
			claimLost := fromNodes && (call.Forwarder != "n2" || call.Account != claim)
			claimTrusted := !fromNodes && (call.Forwarder != "" || call.Account != nil)
			if claimLost || claimTrusted {
				t.Errorf("FromNodes = %v: got forwarder %q and account %v", fromNodes, call.Forwarder, call.Account)
			}
		}
	}
}

func TestMethodWithoutARowIsDenied(t *testing.T) {
	const method = "/sema.v1.Sema/Later"
	if _, _, err := authenticated(t).Open(t.Context(), method); !NeedsOpen(method, false) || !errors.Is(err, sema.ErrDenied) {
		t.Errorf("NeedsOpen = %v, Open = %v; want a denial", NeedsOpen(method, false), err)
	}
}

func TestTimedOutWaitCountsAsDeadlineExceeded(t *testing.T) {
	for _, err := range []error{sema.ErrOutcomeUnknown, sema.ErrAttemptFinished, context.Canceled, status.Error(codes.Canceled, "gone")} {
		if got := waitResult(err, -time.Second); got != context.DeadlineExceeded {
			t.Errorf("%v after the deadline is counted as %v", err, got)
		}
		if got := waitResult(err, 2*deadlineSlack); got != err {
			t.Errorf("%v before the deadline is counted as %v", err, got)
		}
	}
	for _, err := range []error{nil, sema.ErrNotLeader, sema.ErrOverloaded} {
		if got := waitResult(err, -time.Second); got != err {
			t.Errorf("%v is counted as %v", err, got)
		}
	}
}

func TestServerCodeDoesNotImportTheClient(t *testing.T) {
	for _, dir := range []string{".", "../httpapi", "../../../transport"} {
		pkg, err := build.ImportDir(dir, 0)
		if err != nil {
			t.Fatal(err)
		}
		if slices.ContainsFunc(pkg.Imports, func(path string) bool { return strings.HasSuffix(path, "/sema/client") }) {
			t.Errorf("package %s imports the client", pkg.Name)
		}
	}
}
