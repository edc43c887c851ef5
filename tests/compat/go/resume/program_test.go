// Package program detaches and resumes locks. Change it only for an intended break in tests/compat/breaks.txt.
package program

import (
	"errors"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/lib/network/loopback"
	"github.com/semanode/sema/internal/testutil"
)

func TestLockSpansSteps(t *testing.T) {
	testutil.Slow(t)
	ctx := t.Context()
	addr := startNode(t)
	first, err := connect(t, addr).Lock(ctx, "deploy", client.LockOptions{TTL: time.Hour, Wait: testutil.Timeout})
	testutil.Must(t, err)
	testutil.Must(t, first.Detach(ctx))
	testutil.Must(t, first.Unlock(ctx)) // does nothing after Detach

	second, err := connect(t, addr).Resume(ctx, "deploy", first.Token(), client.ResumeOptions{})
	testutil.Must(t, err)
	if second.Token() != first.Token() {
		t.Errorf("the resumed lock has the token %d, want %d", second.Token(), first.Token())
	}
	testutil.Must(t, second.Detach(ctx))
	if second.Context().Err() == nil {
		t.Error("Detach did not cancel the lock's context")
	}

	last, err := connect(t, addr).Resume(ctx, "deploy", first.Token(), client.ResumeOptions{})
	testutil.Must(t, err)
	testutil.Must(t, last.Unlock(ctx))
	if err := last.Detach(ctx); !errors.Is(err, sema.ErrNotHeld) {
		t.Errorf("Detach after Unlock returned %v, want ErrNotHeld", err)
	}
	_, err = connect(t, addr).Resume(ctx, "deploy", first.Token(), client.ResumeOptions{})
	if !errors.Is(err, sema.ErrLost) {
		t.Errorf("Resume after the release returned %v, want ErrLost", err)
	}
}

func TestResumedLockReportsLoss(t *testing.T) {
	testutil.Slow(t)
	ctx := t.Context()
	c := connect(t, startNode(t))
	first, err := c.Lock(ctx, "deploy", client.LockOptions{TTL: 10 * time.Second, Wait: testutil.Timeout})
	testutil.Must(t, err)
	testutil.Must(t, first.Detach(ctx))

	lost := make(chan error, 1)
	_, err = c.Resume(ctx, "deploy", first.Token(), client.ResumeOptions{
		Wait:     testutil.Timeout,
		WindDown: time.Second,
		OnLost:   func(cause error) { lost <- cause },
	})
	testutil.Must(t, err)
	_, err = c.ReleaseToken(ctx, "deploy", first.Token())
	testutil.Must(t, err)
	select {
	case cause := <-lost:
		if !errors.Is(cause, sema.ErrLost) {
			t.Errorf("OnLost received %v, want ErrLost", cause)
		}
	case <-time.After(testutil.Timeout):
		t.Error("OnLost was not called")
	}
}

// startNode starts a single-node cluster and returns its client address.
func startNode(t *testing.T) string {
	t.Helper()
	self := cluster.Peer{ID: "n1", Addr: loopback.FreeAddr()}
	config := cluster.NewConfig(self.ID, t.TempDir(), self)
	config.GRPCAddr = loopback.FreeAddr()
	node, err := cluster.Open(t.Context(), config)
	testutil.Must(t, err)
	t.Cleanup(func() { testutil.Must(t, node.Close()) })
	return node.GRPCAddr()
}

func connect(t *testing.T, addr string) *client.Client {
	t.Helper()
	c, err := client.New(client.Config{Endpoints: []string{addr}})
	testutil.Must(t, err)
	t.Cleanup(func() { testutil.Must(t, c.Close()) })
	return c
}
