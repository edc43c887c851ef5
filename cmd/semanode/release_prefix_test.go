package main

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/semanode/sema/cmd/semanode/internal/exit"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
)

// manyLocks is a fake node with 100 locks. Each EndHolds call releases ten.
type manyLocks struct {
	fakenode.Node
	mu    sync.Mutex
	left  uint64
	onEnd func(left uint64) // called before each response
}

func (n *manyLocks) CountHolds(context.Context, wire.HoldsRequest) (wire.HoldsPage, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return wire.HoldsPage{Holds: n.left, UpTo: 100}, nil
}

func (n *manyLocks) EndHolds(context.Context, wire.HoldsRequest) (wire.HoldsPage, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.left -= min(n.left, 10)
	if n.onEnd != nil {
		n.onEnd(n.left)
	}
	return wire.HoldsPage{Holds: 10, Next: "jobs/x", More: n.left > 0, UpTo: 100}, nil
}

func (n *manyLocks) remain() uint64 {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.left
}

// serveMany serves a [manyLocks] on loopback.
func serveMany(t *testing.T) (n *manyLocks, endpoint string) {
	t.Helper()
	n = &manyLocks{left: 100}
	endpoint, _ = serveBackend(t, "127.0.0.1:0", n)
	return n, endpoint
}

// Without a terminal, --yes is required. Otherwise the command only prints the number of locks.
func TestReleasePrefixRequiresYesWithoutTerminal(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	n, endpoint := serveMany(t)
	release := func(more ...string) result {
		return runWithStreams(t.Context(), strings.NewReader("y\n"), new(testutil.Buffer), append([]string{"release", "--endpoints", endpoint}, more...)...)
	}
	expectContains(t, release("--force", "--prefix", "jobs/").mustFail(t, exitUsage), `there are 100 locks with prefix "jobs/"`, "--yes")
	expectContains(t, release("--force", "--prefix", "").mustFail(t, exitUsage), `100 locks in the cluster, and an empty prefix matches every name`, "--yes")
	expectContains(t, release("--force").mustFail(t, exitUsage), "accepts 1 arg")
	expectContains(t, release("--prefix", "jobs/").mustFail(t, exitUsage), "--force")
	expectContains(t, release("--force", "--prefix", "jobs/", "job").mustFail(t, exitUsage), `remove "job"`)
	expectContains(t, release("--force", "--prefix", "jobs/", "--token", "4").mustFail(t, exitUsage), "--token")
	expectContains(t, release("--force", "job", "--yes").mustFail(t, exitUsage), "--prefix")
	unconfirmed := release("--force", "--prefix", "jobs/", "-o", "json")
	if want := `{"prefix":"jobs/","holds":100,"ended":0,"atLeast":false,"done":false}` + "\n"; unconfirmed.code != exitUsage || unconfirmed.stdout != want {
		t.Errorf("code %d, %s", unconfirmed.code, unconfirmed.stdout)
	}
	if got := release("--force", "--prefix", "jobs/", "--dry-run").mustSucceed(t); got != "there are 100 locks with prefix \"jobs/\"\n" {
		t.Errorf("unexpected output: %s", got)
	}
	if left := n.remain(); left != 100 {
		t.Fatalf("%d locks remain, want 100", left)
	}
	if got, want := release("--force", "--prefix", "jobs/", "--yes", "-o", "json").mustSucceed(t), `{"prefix":"jobs/","holds":100,"ended":100,"atLeast":false,"done":true}`+"\n"; got != want || n.remain() != 0 {
		t.Errorf("%d left, %s", n.remain(), got)
	}
	if got := release("--force", "--prefix", "jobs/").mustSucceed(t); got != "released 0 of 0 locks\n" { // nothing to confirm if no lock matches
		t.Errorf("unexpected output: %s", got)
	}
}

// After an interrupt, the command reports how many locks it released, including those of the call in
// flight.
func TestReleasePrefixReportsProgressAfterInterrupt(t *testing.T) {
	t.Parallel()
	testutil.Slow(t)
	for _, format := range []string{"text", "json"} {
		n, endpoint := serveMany(t)
		ctx, cancel := context.WithCancelCause(t.Context())
		n.onEnd = func(left uint64) {
			if left == 70 {
				cancel(exit.ErrInterrupted)
				time.Sleep(50 * time.Millisecond) // a client that abandons the call would miss this response
			}
		}
		r := runWithStreams(ctx, strings.NewReader(""), new(testutil.Buffer), "release", "--endpoints", endpoint, "--force", "--prefix", "jobs/", "--yes", "-o", format)
		expectContains(t, r.mustFail(t, exitFailed), "30 of 100 locks", "run the command again to release the rest", "interrupted")
		if want := `{"prefix":"jobs/","holds":100,"ended":30,"atLeast":false,"done":false}` + "\n"; format == "json" && r.stdout != want {
			t.Errorf("unexpected output: %s", r.stdout)
		}
	}
}
