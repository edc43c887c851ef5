package client_test

import (
	"context"
	"errors"
	"reflect"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/transport"
)

// cannedHistorian returns fixed results that use every field, and passes on the requests that it receives.
type cannedHistorian struct {
	fakenode.Default
	requests chan any
}

var (
	cannedTime     = time.Date(2026, 12, 24, 2, 14, 0, 5, time.UTC)
	cannedUsage    = sema.Usage{Name: "a/", Prefix: true, Locks: 9, Expired: 2, Waited: time.Second, Held: time.Hour}
	cannedCoverage = sema.HistoryCoverage{Node: "n1", Rules: []string{"rule"},
		Gaps: []sema.HistoryGap{{To: cannedTime, Reason: "retention"}, {From: cannedTime, To: cannedTime.Add(1), Reason: "disk"}}}
	cannedHistory = sema.History{Coverage: cannedCoverage, Next: "next",
		Records: []sema.HistoryRecord{
			{Parts: []sema.Part{{Name: "a", Permits: 4, Weight: 2}, {Name: "b", Shared: true}}, Token: 7, Owner: "me", Identity: "jobs",
				Waited: time.Second, GrantedAt: cannedTime, Duration: time.Minute, End: sema.EndMaximum},
			{Token: 8, WaitUnknown: true}, {Token: 9},
		},
		Summaries: []sema.HistorySummary{{Usage: cannedUsage, From: cannedTime, To: cannedTime.Add(1), FirstToken: 1, LastToken: 6,
			Owners: []string{"you"}, MoreOwners: true}}}
	cannedRanking   = sema.Ranking{Names: []sema.Usage{cannedUsage}, Approximate: true, Coverage: cannedCoverage}
	cannedDeadlocks = []sema.Deadlock{{Since: cannedTime,
		Waiters: []sema.DeadlockWaiter{{Owner: "me", Holds: []string{"a"}, WaitingFor: "b"}}}}
)

func (h cannedHistorian) History(_ context.Context, req wire.HistoryRequest) (sema.History, error) {
	h.requests <- req
	return cannedHistory, nil
}

func (h cannedHistorian) Rank(_ context.Context, req wire.RankRequest) (sema.Ranking, error) {
	h.requests <- req
	return cannedRanking, nil
}

func (h cannedHistorian) Deadlocks(_ context.Context, req wire.DeadlocksRequest) ([]sema.Deadlock, error) {
	h.requests <- req
	return cannedDeadlocks, nil
}

// dialFollowerOf returns a client of a node that forwards every call to leader.
func dialFollowerOf(t *testing.T, leader string) *client.Client {
	follower := serve(t, newPeers(t))
	follower.follow(leader, "")
	return dial(t, follower.addr)
}

func TestFollowerForwardsHistoryQueries(t *testing.T) {
	virtual(func(t *testing.T) {
		backend := cannedHistorian{requests: make(chan any, 1)}
		leader, kill, err := start("127.0.0.1:0", transport.ServerConfig{NodeID: "leader", Backend: backend})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(kill)
		c := dialFollowerOf(t, leader)
		ctx := withTimeout(t, timeout)
		check := func(got any, err error, want, wantRequest any) {
			t.Helper()
			if err != nil || !reflect.DeepEqual(got, want) {
				t.Fatalf("got %+v, %v; want %+v", got, err, want)
			}
			if req := <-backend.requests; !reflect.DeepEqual(req, wantRequest) {
				t.Errorf("the leader received %+v, want %+v", req, wantRequest)
			}
		}
		q := sema.HistoryQuery{Prefix: "a", Exact: true, Since: cannedTime, Until: cannedTime.Add(1), Token: 7, Owner: "m",
			Limit: 5, Stale: true}
		ranking, err := c.Rank(ctx, q, sema.ByExpired)
		check(ranking, err, cannedRanking,
			wire.RankRequest{HistoryRequest: wire.HistoryRequest{HistoryQuery: q}, By: sema.ByExpired})
		q.After = "after"
		page, err := c.History(ctx, q)
		check(page, err, cannedHistory, wire.HistoryRequest{HistoryQuery: q})
		deadlocks, err := c.Deadlocks(ctx, "a")
		check(deadlocks, err, cannedDeadlocks, wire.DeadlocksRequest{Prefix: "a"})
	})(t)
}

func TestHistoryAtOlderNodeReturnsUpgrading(t *testing.T) {
	virtual(func(t *testing.T) {
		old := serveGRPC(t, grpc.NewServer())
		ctx := withTimeout(t, timeout)
		for _, c := range []*client.Client{dial(t, old), dialFollowerOf(t, old)} {
			_, historyErr := c.History(ctx, sema.HistoryQuery{})
			_, rankErr := c.Rank(ctx, sema.HistoryQuery{}, sema.ByHeld)
			_, deadlocksErr := c.Deadlocks(ctx, "")
			for _, err := range []error{historyErr, rankErr, deadlocksErr} {
				if !errors.Is(err, sema.ErrUpgrading) || errors.Is(err, sema.ErrNoLeader) {
					t.Errorf("got %v, want ErrUpgrading", err)
				}
			}
		}
	})(t)
}
