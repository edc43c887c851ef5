package feature

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/testkit/oracle"
)

func TestDrawReachesEveryPairAndOmitsEveryFeature(t *testing.T) {
	chance := rand.New(rand.NewPCG(1, 1))
	var drawn Pairs
	var omitted Set
	for range 50 {
		s := Draw(chance, Limits.If(chance.IntN(2) == 0))
		drawn = drawn.Union(Within(s))
		omitted = omitted | All&^s
	}
	if drawn.Len() != count*(count-1)/2 || omitted != All {
		t.Errorf("never drawn: %v; never omitted: %v", Within(All).Without(drawn), All&^omitted)
	}
}

func TestObserveCountsOnlyWhatTookEffect(t *testing.T) {
	shared := sema.Terms{Shared: true}
	h := oracle.History{Ops: []oracle.Op{
		{Kind: oracle.Wait, Name: "a", Owner: "reader", Terms: shared, Protocol: oracle.OverHTTP, End: time.Second},
		{Kind: oracle.Acquire, Name: "a", Owner: "writer", Protocol: oracle.OverUnary, Start: time.Hour, End: time.Hour},
	}}
	read := fsm.Command{Kind: fsm.Acquire, Name: "a", Owner: "reader", Timeout: time.Hour, Terms: &shared, Wait: true,
		Attempt: sema.Attempt{Client: sema.ClientID{1}, Seq: 1, LowestOpen: 1}}
	write := fsm.Command{Kind: fsm.Acquire, Name: "a", Owner: "writer", Timeout: time.Hour}
	other := write
	other.Name = "b"
	other.Owner = "not recorded"
	limited := write
	limited.Account = &fsm.Account{Identity: "i", AllNames: 1}
	release := fsm.Command{Kind: fsm.Release, Name: "a", Token: 1}
	revoke := fsm.Command{Kind: fsm.Revoke, Name: "a", Token: 1}
	throttle := fsm.Command{Kind: fsm.SetLimit, Name: "a", Owner: "operator", Limit: &fsm.LimitArgs{Permits: 1}}
	lift := fsm.Command{Kind: fsm.SetLimit, Name: "a", Limit: &fsm.LimitArgs{Clear: true}}
	for _, c := range []struct {
		name     string
		commands []fsm.Command
		upgrade  time.Duration
		want     string
	}{
		{"no request in the log", nil, 0, "none"},
		{"a wait that never queued", []fsm.Command{read}, 0, "shared + HTTP"},
		{"a rejection", []fsm.Command{read, write}, 0, "shared + HTTP, unary + HTTP"},
		{"a waiter without a grant", []fsm.Command{write, read}, 0, "unary + HTTP"},
		{"a waiter with a grant", []fsm.Command{write, read, release}, 0, "shared + waiting, shared + HTTP, waiting + HTTP, unary + HTTP"},
		{"a revocation", []fsm.Command{write, revoke}, 0, "revocation + unary"},
		{"a late revocation", []fsm.Command{write, release, revoke}, 0, "none"},
		{"a quota that is not reached", []fsm.Command{limited}, 0, "none"},
		{"a quota that is reached", []fsm.Command{other, limited}, 0, "unary + quotas"},
		{"under a limit", []fsm.Command{throttle, write}, 0, "unary + limits"},
		{"after a limit", []fsm.Command{throttle, lift, write}, 0, "none"},
		{"during an upgrade", []fsm.Command{read, fsm.Mark(fsm.Level)}, 1, "shared + HTTP, shared + upgrade, HTTP + upgrade"},
		{"after an upgrade", []fsm.Command{fsm.Mark(fsm.Level), write}, 1, "none"},
	} {
		var log oracle.Journal
		for i, command := range c.commands {
			log = append(log, oracle.Entry{Index: uint64(i + 1), Term: 1, At: time.Duration(i+1) * time.Second,
				Batch: fsm.Batch{Stamp: fsm.Stamp{Term: 1}, Commands: []fsm.Command{command}}})
		}
		if got, err := Observe(h, log, c.upgrade); err != nil || got.Met.String() != c.want {
			t.Errorf("%s: got %v, %v; want %s", c.name, got.Met, err, c.want)
		}
	}
}
