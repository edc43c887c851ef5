package cluster_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/client/rpcclient"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
)

// startWithClientLimit starts a cluster that limits the identity worker to two clients.
func startWithClientLimit(t *testing.T, nodes int) *harness {
	t.Helper()
	file := writeAccessFile(t, `
identities:
  - {name: worker, tokens: ["`+worker.Hash().String()+`"], limits: {clients: 2}}
  - {name: reader, tokens: ["`+reader.Hash().String()+`"]}
rules:
  - {who: ["*"], names: ["a/"], rights: [read, acquire]}
`)
	return startHarness(t, nodes, func(c *cluster.Config) { c.AccessFile = file })
}

// clientCount returns the number of clients in the state machine.
func (h *harness) clientCount() int {
	h.t.Helper()
	var file bytes.Buffer
	if err := h.leader().Backend().Save(testContext(h.t), sema.SaveRequest{}, &file); err != nil {
		h.t.Fatal(err)
	}
	m, _ := loadBackup(h.t, file.Bytes())
	return m.Facts().Clients
}

// bearerToken adds a token to gRPC calls.
type bearerToken string

func (s bearerToken) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return map[string]string{"authorization": "Bearer " + string(s)}, nil
}
func (bearerToken) RequireTransportSecurity() bool { return false }

// rawCaller returns a function that sends calls to a node as the identity worker, on a stream or as
// unary calls. Unlike the Go client, it lets the test choose client IDs.
func (h *harness) rawCaller(node *cluster.Node, unary bool) func(c wire.Call) (sema.Info, error) {
	h.t.Helper()
	conn := h.dialGRPC(node, grpc.WithPerRPCCredentials(bearerToken(worker)))
	stream := rpcclient.NewStream(conn)
	h.t.Cleanup(func() { stream.Close() })
	notify := func(sema.Place) {}
	return func(c wire.Call) (sema.Info, error) {
		c.Owner = "o"
		c.Timeout = time.Hour
		if unary {
			c.Answer = c.Unary(testContext(h.t), semav1.NewSemaClient(conn), notify)
		} else {
			stream.Do(testContext(h.t), &c, 0, notify)
		}
		return c.Info, wire.ErrorFromStatus(c.Err)
	}
}

// No method and no node lets an identity register more clients than its quota allows. At the quota, it
// can still renew and release its locks.
func TestClientQuotaIsEnforced(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	for _, follower := range []bool{false, true} {
		for _, unary := range []bool{false, true} {
			runSimulated(t, fmt.Sprintf("follower=%v,unary=%v", follower, unary), func(t *testing.T) {
				h := startWithClientLimit(t, 2)
				node := h.leader()
				if follower {
					node = h.follower()
				}
				exceedClientLimit(t, h, node, unary)
			})
		}
	}
}

func exceedClientLimit(t *testing.T, h *harness, node *cluster.Node, unary bool) {
	call := h.rawCaller(node, unary)
	before := h.clientCount()
	id := func(n int) sema.Attempt {
		return sema.Attempt{Client: sema.ClientID{byte(n >> 8), byte(n), 1}, Seq: 1, LowestOpen: 1}
	}
	held := map[string]uint64{}
	for n, method := range []wire.Method{wire.MethodAcquire, wire.MethodWait} {
		name := fmt.Sprint("a/", n)
		info, err := call(wire.Call{Method: method, Name: name, Attempt: id(n)})
		if err != nil || info.Status != sema.Acquired {
			t.Fatalf("acquire within the quota: %+v, %v", info, err)
		}
		held[name] = info.Token
	}
	for n := 2; n < 20; n++ { // a new client ID each time
		name := fmt.Sprint("a/", n%2)
		for what, c := range map[string]wire.Call{
			"acquire": {Method: wire.MethodAcquire, Name: fmt.Sprint("a/", n)},
			"wait":    {Method: wire.MethodWait, Name: fmt.Sprint("a/", n)},
			"undo":    {Method: wire.MethodRelease, Name: fmt.Sprint("a/", n)},
		} {
			c.Attempt = id(n)
			if _, err := call(c); !errors.Is(err, sema.ErrLimit) {
				t.Fatalf("%s by client %d: got %v, want ErrLimit", what, n, err)
			}
		}
		renewed, err := call(wire.Call{Method: wire.MethodTouch, Name: name, Token: held[name], Attempt: id(n)})
		if err != nil || renewed.Token != held[name] {
			t.Fatalf("renewal by client %d: %+v, %v", n, renewed, err)
		}
		if _, err := call(wire.Call{Method: wire.MethodRelease, Name: name, Token: 1 << 60, Attempt: id(n)}); !errors.Is(err, sema.ErrNotHeld) {
			t.Fatalf("release of an unknown token by client %d: got %v, want ErrNotHeld", n, err)
		}
	}
	for name, token := range held {
		if _, err := call(wire.Call{Method: wire.MethodRelease, Name: name, Token: token, Attempt: id(100)}); err != nil {
			t.Errorf("release by a new client: %v", err)
		}
		if info, err := call(wire.Call{Method: wire.MethodGet, Name: name}); !errors.Is(err, sema.ErrNotFound) {
			t.Errorf("get after release: got %+v, %v, want ErrNotFound", info, err)
		}
	}
	if got := h.clientCount() - before; got != 2 {
		t.Errorf("the state machine has %d new clients, want 2", got)
	}
	for range 3 { // other identities are unaffected
		acquire(t, h.clientAt(node, reader, unary), "a/other", "other", time.Minute)
	}
}

// A Go client uses two client IDs. A quota of two lets it acquire, wait and renew, but leaves none for
// a second Go client.
func TestGoClientUsesTwoClientIDs(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := startWithClientLimit(t, 1)
		before := h.clientCount()
		c := h.clientAs(worker)
		acquire(t, c, "a/1", "me", time.Minute)
		if _, err := c.AcquireWait(testContext(t), "a/2", "me", time.Minute, nil); err != nil {
			t.Fatal(err)
		}
		lock, err := c.Lock(testContext(t), "a/3", client.LockOptions{Timeout: time.Second})
		if err != nil {
			t.Fatal(err)
		}
		expiry := lock.Info().ExpiresAt
		testutil.Until(t, "the lock is renewed", func() bool { return lock.Info().ExpiresAt.After(expiry) })
		if err := errors.Join(c.Release(testContext(t), "a/1"), c.Release(testContext(t), "a/2"), lock.Unlock(testContext(t))); err != nil {
			t.Error(err)
		}
		if got := h.clientCount() - before; got != 2 {
			t.Errorf("one Go client added %d clients to the state machine, want 2", got)
		}
		if _, err := h.clientAs(worker).Acquire(testContext(t), "a/4", "me too", time.Minute); !errors.Is(err, sema.ErrLimit) {
			t.Errorf("second Go client: got %v, want ErrLimit", err)
		}
	})
}
