// Package goclient_test tests the Go client of a release against a running cluster. The script check compiles it with
// the sources of the previous release, so it may use only that release's API.
package goclient_test

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"flag"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/testcluster"
)

var (
	endpoints = flag.String("endpoints", "", "comma-separated client addresses of the nodes")
	caFile    = flag.String("ca", "", "CA of the nodes; if set, they must use TLS and testdata/access.yaml")
	tokenDir  = flag.String("tokens", "", "directory with the tokens of access.yaml")
)

var protocols = []string{"stream", "unary"}

// dial connects as an identity of access.yaml, or without a token if identity is empty.
func dial(t *testing.T, protocol, identity string) *client.Client {
	cfg := client.Config{Endpoints: strings.Split(*endpoints, ","), Unary: protocol == "unary"}
	cfg.TryTimeout = 20 * time.Second // the machine may be busy
	if *caFile != "" {
		pem, err := os.ReadFile(*caFile)
		if err != nil {
			t.Fatal(err)
		}
		cfg.TLS = &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "node.sema"}
		cfg.TLS.RootCAs.AppendCertsFromPEM(pem)
		if identity != "" {
			cfg.TokenSource = client.TokenFile(filepath.Join(*tokenDir, identity+".token"))
		}
	}
	c, err := client.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// TestContract runs the release's own contract suite.
func TestContract(t *testing.T) {
	t.Parallel()
	for _, protocol := range protocols {
		t.Run(protocol, func(t *testing.T) {
			t.Parallel()
			c := dial(t, protocol, "operator")
			testcluster.TestService(t, func(t *testing.T, check testcluster.Check) { check(t, c.Fork) })
		})
	}
}

// TestContention checks mutual exclusion and rising tokens while clients compete for one lock. It tolerates changes of
// the leader.
func TestContention(t *testing.T) {
	t.Parallel()
	var holders atomic.Int32
	var lastToken atomic.Uint64
	var workers sync.WaitGroup
	for _, protocol := range slices.Concat(protocols, protocols) {
		c := dial(t, protocol, "operator")
		workers.Go(func() {
			for range 25 {
				lock, err := c.Lock(t.Context(), "contended", client.LockOptions{Timeout: time.Minute})
				if err != nil {
					t.Errorf("lock: %v", err)
					return
				}
				if holders.Add(1) != 1 {
					t.Error("two clients hold the lock")
				}
				if last := lastToken.Swap(lock.Token()); lock.Token() <= last {
					t.Errorf("token %d follows %d", lock.Token(), last)
				}
				_, err = c.TouchToken(t.Context(), "contended", lock.Token())
				expect(t, "renew", err, nil)
				holders.Add(-1)
				expect(t, "unlock", lock.Unlock(t.Context()), nil)
			}
		})
	}
	workers.Wait()
}

// TestIdentities checks that permissions, ownership and limits follow the caller while a follower forwards the calls of
// several identities at once.
func TestIdentities(t *testing.T) {
	t.Parallel()
	if *caFile == "" {
		t.Skip("needs access control")
	}
	for _, protocol := range protocols { // in sequence, because they share the limit of ci
		t.Run(protocol, func(t *testing.T) {
			operator, ci, anonymous := dial(t, protocol, "operator"), dial(t, protocol, "ci"), dial(t, protocol, "")
			var rounds sync.WaitGroup
			rounds.Go(func() { // needs a permission that ci lacks
				for range 20 {
					info := acquire(t, operator, "private")
					_, err := operator.ForceRelease(t.Context(), "private", info.Token)
					expect(t, "the operator forces a release", err, nil)
				}
			})
			rounds.Go(func() {
				for range 5 {
					checkIdentities(t, operator, ci, anonymous)
				}
			})
			rounds.Wait()
		})
	}
}

func checkIdentities(t *testing.T, operator, ci, anonymous *client.Client) {
	ctx := t.Context()
	first := acquire(t, ci, "ci/1")
	acquire(t, ci, "ci/2")
	third := acquire(t, operator, "ci/3")

	_, err := ci.Acquire(ctx, "ci/4", "test", time.Minute)
	expect(t, "ci acquires a third lock", err, sema.ErrLimit)
	_, err = ci.Acquire(ctx, "private", "test", time.Minute)
	expect(t, "ci acquires outside its prefix", err, sema.ErrDenied)
	_, err = ci.Get(ctx, "private")
	expect(t, "ci reads outside its prefix", err, sema.ErrDenied)
	_, err = ci.ForceRelease(ctx, "ci/3", third.Token)
	expect(t, "ci forces a release", err, sema.ErrDenied)
	_, err = anonymous.Acquire(ctx, "ci/4", "test", time.Minute)
	expect(t, "a client without a token acquires", err, sema.ErrUnauthenticated)

	_, err = ci.TouchToken(ctx, "ci/1", first.Token)
	expect(t, "ci renews its lock", err, nil)
	_, err = operator.TouchToken(ctx, "ci/1", first.Token)
	expect(t, "the operator renews a lock of ci", err, sema.ErrNotHeld)
	_, err = ci.TouchToken(ctx, "ci/3", third.Token)
	expect(t, "ci renews a lock of the operator", err, sema.ErrNotHeld)
	list, err := operator.List(ctx, sema.ListRequest{Prefix: "ci/"})
	if err != nil || len(list.Infos) != 3 {
		t.Errorf("list: got %+v, %v; want 3 locks", list.Infos, err)
	}

	// A lock that is granted to a waiter belongs to the waiter's identity.
	expect(t, "ci releases", ci.Release(ctx, "ci/2"), nil)
	var release sync.Once
	granted, err := ci.AcquireWait(ctx, "ci/3", "test", time.Minute, func(sema.Place) {
		release.Do(func() { expect(t, "the operator releases", operator.Release(ctx, "ci/3"), nil) })
	})
	expect(t, "ci waits", err, nil)
	_, err = operator.TouchToken(ctx, "ci/3", granted.Token)
	expect(t, "the operator renews a lock that ci waited for", err, sema.ErrNotHeld)
	expect(t, "ci releases", errors.Join(ci.Release(ctx, "ci/1"), ci.Release(ctx, "ci/3")), nil)
}

func acquire(t *testing.T, c *client.Client, name string) sema.Info {
	t.Helper()
	info, err := c.Acquire(t.Context(), name, "test", time.Minute)
	if err != nil || info.Status != sema.Acquired {
		t.Errorf("acquire %s: %v, %v", name, info.Status, err)
	}
	return info
}

func expect(t *testing.T, action string, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Errorf("%s: got %v, want %v", action, got, want)
	}
}
