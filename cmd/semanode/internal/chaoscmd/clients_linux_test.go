package chaoscmd

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/testcluster"
)

// These tests sort the locks that the Go client really takes. The conformance suite makes the other clients share spreads
// and pools with it, so their names are the same.

// surveyOf returns a run that has seen all locks of a cluster.
func surveyOf(t *testing.T, c *client.Client, ignore ...string) *run {
	r := &run{life: t.Context(), client: c, surveyed: time.Now().Add(-time.Hour), groups: newGroups(ignore)}
	r.survey(t.Context())
	return r
}

func groupNames(gs groups) (names []string) {
	for _, g := range gs.sorted() {
		names = append(names, g.Name)
	}
	return names
}

func TestOnlyTheShardsOfASpreadAreTested(t *testing.T) {
	testcluster.Run(t, testcluster.Options{}, func(t *testing.T, c *testcluster.Cluster) {
		cl := c.Client().Client
		ctx, stop := context.WithCancel(t.Context())
		var workers sync.WaitGroup
		for range 2 {
			workers.Go(func() {
				_ = cl.Spread(ctx, "app/feeds", []string{"1", "eu", "us/east"}, client.LockOptions{},
					func(ctx context.Context, _ string, _ *client.Lock) error {
						<-ctx.Done()
						return nil
					})
			})
		}
		time.Sleep(time.Minute)
		stop()
		workers.Wait()

		r := surveyOf(t, cl)
		if got := groupNames(r.groups); !slices.Equal(got, []string{"app/feeds/shards/*"}) {
			t.Fatalf("the groups are %q", got)
		}
		if got := r.groups.sorted()[0].section(); got > time.Second {
			t.Errorf("a shard's term of %v counts as its section", got)
		}
		if slices.ContainsFunc(r.latest, isMembership) {
			t.Error("a membership can become a target")
		}
		r = surveyOf(t, cl, "app/feeds/shards/eu")
		if got := groupNames(r.groups); !slices.Equal(got, []string{"app/feeds/shards/*", "app/feeds/shards/eu"}) {
			t.Errorf("with an ignored shard, the groups are %q", got)
		}
	})
}

func TestOnlyTheQueueOfAPoolCountsAsOne(t *testing.T) {
	testcluster.Run(t, testcluster.Options{}, func(t *testing.T, c *testcluster.Cluster) {
		cl := c.Client().Client
		ctx := t.Context()
		outer, err := cl.Lock(ctx, "outer", client.LockOptions{})
		testutil.Must(t, err)
		member, err := cl.LockOneOf(ctx, "rigs", []string{"rig/1", "rig/2"}, client.LockOptions{})
		testutil.Must(t, err)
		time.Sleep(time.Second)
		testutil.Must(t, member.Unlock(ctx))
		testutil.Must(t, outer.Unlock(ctx))

		gs := surveyOf(t, cl).groups
		if len(gs.byName) != 3 {
			t.Fatalf("the groups are %q", groupNames(gs))
		}
		for _, g := range gs.sorted() {
			if g.mayBeQueue != (g.Name == "rigs") {
				t.Errorf("%s: mayBeQueue is %v", g.Name, g.mayBeQueue)
			}
		}
	})
}

func TestLockThatAShutdownEndsIsNoSection(t *testing.T) {
	w := &worker{number: 1, stop: make(chan struct{}, 1)}
	term := sema.HistoryRecord{Parts: []sema.Part{{Name: "leader"}}, Token: 7, Identity: w.identity()}
	r := &run{workers: []*worker{w}, groups: newGroups(nil), latest: []sema.HistoryRecord{term}}
	if !r.terminate(t.Context(), w) {
		t.Fatal("the worker got no signal")
	}
	term.End = sema.EndReleased
	term.Duration = time.Minute
	r.groups.observe(term)
	if got := r.groups.of("leader").section(); got > time.Second {
		t.Errorf("a leader's term of %v counts as its section", got)
	}
}

func TestGroupIsAbandonedOnlyLongAfterItsLastLoss(t *testing.T) {
	gs := newGroups(nil)
	for token, step := range []struct {
		end  sema.EndCause
		ago  time.Duration
		want bool
	}{{sema.EndExpired, time.Hour, true}, {sema.StillHeld, time.Hour, false}, {sema.EndReleased, time.Hour, false},
		{sema.EndRevoked, time.Hour, true}, {sema.EndExpired, 0, false}} {
		gs.observe(sema.HistoryRecord{Parts: []sema.Part{{Name: "job"}}, Token: uint64(token + 1), End: step.end, GrantedAt: time.Now().Add(-step.ago)})
		if got := gs.of("job").isAbandonedFor(time.Minute); got != step.want {
			t.Errorf("after %+v: got %v", step, got)
		}
	}
}
