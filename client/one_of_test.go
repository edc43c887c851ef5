package client_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/transport"
)

// hintNode is a node whose watches have a fault.
type hintNode struct {
	fakenode.Node
	fault         string
	started, open atomic.Int32
}

func (n *hintNode) Watch(ctx context.Context, req wire.WatchRequest, send func(wire.EncodedChange) error) error {
	n.started.Add(1)
	n.open.Add(1)
	defer n.open.Add(-1)
	switch n.fault {
	case "none":
		return n.Node.Watch(ctx, req, send)
	case "unsupported":
		return n.Default.Watch(ctx, req, send)
	case "denied":
		return sema.ErrDenied
	case "crowded":
		change := sema.Change{Synced: true}
		for i := range 1000 {
			change.Semaphores = append(change.Semaphores, sema.Semaphore{Name: fmt.Sprint("rig/other/", i)})
		}
		if err := send(wire.AppendChange(nil, change)); err != nil {
			return err
		}
	}
	<-ctx.Done()
	return ctx.Err()
}

func TestPoolHeadUsesWatchOrPolls(t *testing.T) {
	for _, tc := range []struct {
		fault         string
		started, open int32
		maxIdle       time.Duration
	}{
		{"none", 1, 1, 10 * time.Millisecond},
		{"denied", 1, 0, 250 * time.Millisecond},
		{"silent", 1, 1, 250 * time.Millisecond},
		{"crowded", 1, 0, 250 * time.Millisecond},
		{"unsupported", 1, 0, 250 * time.Millisecond},
	} {
		t.Run(tc.fault, func(t *testing.T) {
			runVirtual(t, func(t *testing.T) {
				node := &hintNode{fault: tc.fault}
				addr, kill, err := start("127.0.0.1:0", transport.ServerConfig{NodeID: "n1", Backend: node})
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(kill)
				c := dial(t, addr)
				ctx := withTimeout(t, time.Minute)
				lock := func() *client.Lock {
					member, err := c.LockOneOf(ctx, "rigs", []string{"rig/a"}, client.LockOptions{Permits: 2})
					if err != nil {
						t.Fatal(err)
					}
					return member
				}
				lock() // a free member needs no watch
				second := lock()
				released := make(chan time.Time, 1)
				time.AfterFunc(600*time.Millisecond, func() {
					if started, open := node.started.Load(), node.open.Load(); started != tc.started || open != tc.open {
						t.Errorf("%d watches started and %d are open, want %d and %d", started, open, tc.started, tc.open)
					}
					if err := second.Unlock(ctx); err != nil {
						t.Error(err)
					}
					released <- time.Now()
				})
				lock()
				if idle := time.Since(<-released); idle > tc.maxIdle {
					t.Errorf("the permit was idle for %v of virtual time, want at most %v", idle, tc.maxIdle)
				}
				if <-time.After(time.Second); node.open.Load() != 0 {
					t.Error("the watch outlives the call")
				}
			})
		})
	}
}
