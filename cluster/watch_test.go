package cluster_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/server/access"
	"github.com/semanode/sema/internal/wire"
)

func TestWatchSendsStateThenChanges(t *testing.T) {
	simulate(t, func(t *testing.T) {
		node := startHarness(t, 1, nil).leader()
		acquire(t, node, "before", "a", time.Minute)
		ctx := testContext(t)
		steps := []func(sema.Change){
			func(c sema.Change) {
				if len(c.Semaphores) != 1 || c.Semaphores[0].Holders[0].Owner != "a" || !c.Synced {
					t.Errorf("first change: got %+v, want the initial state", c)
				}
				acquire(t, node, "later", "b", time.Minute)
			},
			func(c sema.Change) {
				if len(c.Semaphores) != 1 || c.Semaphores[0].Holders[0].Owner != "b" {
					t.Errorf("second change: got %+v, want the new lock", c)
				}
				if err := node.Release(ctx, "before"); err != nil {
					t.Error(err)
				}
			},
			func(c sema.Change) {
				if len(c.Semaphores) != 1 || c.Semaphores[0].Name != "before" || c.Semaphores[0].Holding != 0 {
					t.Errorf("third change: got %+v, want the release", c)
				}
			},
		}
		for change, err := range node.Client().Watch(ctx, "") {
			if err != nil {
				t.Fatal(err)
			}
			steps[0](change)
			if steps = steps[1:]; len(steps) == 0 {
				return
			}
		}
	})
}

func TestWatchSendsOnlyReadableNames(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := startWithAccessControl(t, 1, nil)
		ctx := testContext(t)
		for _, name := range []string{"a/1", "b/1", "c/1"} {
			acquire(t, h.leader(), name, "o", time.Minute)
		}
		for prefix, want := range map[string][]string{"": {"a/1", "c/1", "c/2"}, "c/": {"c/1", "c/2"}} {
			var got []string
			for change, err := range h.clientAs(reader).Watch(ctx, prefix) {
				if err != nil {
					t.Fatal(err)
				}
				for _, s := range change.Semaphores {
					got = append(got, s.Name)
				}
				if change.Synced {
					acquire(t, h.leader(), "b/2", "o", time.Minute)
					acquire(t, h.leader(), "c/2", "o", time.Minute)
				}
				if len(got) >= len(want) {
					break
				}
			}
			if !slices.Equal(got, want) {
				t.Errorf("prefix %q: got %q, want %q", prefix, got, want)
			}
			for _, name := range []string{"b/2", "c/2"} {
				if err := h.leader().Release(ctx, name); err != nil {
					t.Fatal(err)
				}
			}
		}
		for token, want := range map[access.Token]error{reader: sema.ErrDenied, "": sema.ErrUnauthenticated} {
			for change, err := range h.clientAs(token).Watch(ctx, "b/") {
				if !errors.Is(err, want) {
					t.Errorf("got %+v, %v, want %v", change, err, want)
				}
				break
			}
		}
	})
}

func TestWatchEndsWhenNodeCloses(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 1, nil)
		node := h.leader()
		watching := make(chan struct{}, 1)
		ended := make(chan error, 1)
		go func() {
			ended <- node.Backend().Watch(testContext(t), wire.WatchRequest{}, func(wire.EncodedChange) error {
				watching <- struct{}{}
				return nil
			})
		}()
		<-watching
		h.close("n1")
		if err := <-ended; !errors.Is(err, sema.ErrClosed) {
			t.Errorf("running watch: got %v, want ErrClosed", err)
		}
		if err := node.Backend().Watch(testContext(t), wire.WatchRequest{}, nil); !errors.Is(err, sema.ErrClosed) {
			t.Errorf("new watch: got %v, want ErrClosed", err)
		}
	})
}
