package schedule

import (
	"reflect"
	"slices"
	"testing"
	"time"
)

func TestDrawIsRepeatableAndValid(t *testing.T) {
	for seed := range uint64(1000) {
		s := Draw(seed)
		require := func(ok bool, want string) {
			if !ok {
				t.Fatalf("seed %d: want %s\n%s", seed, want, s)
			}
		}
		require(reflect.DeepEqual(s, Draw(seed)), "the same schedule twice")
		require(s.End() < 35*time.Second, "an end within the suite's patience")
		var busyUntil [Nodes]time.Duration
		for _, f := range s.Faults {
			require(Calm <= f.From && f.From < f.To, "faults after the calm period")
			require(f.Kind.ofNode() == (f.Direction == ""), "a direction for exactly the network faults")
			if f.Kind.ofNode() {
				require(f.Node != Observer, "a running observer")
				require(f.From > busyUntil[f.Node], "one fault of a process at a time")
				busyUntil[f.Node] = f.To
			}
		}
		require(!s.Acquisitions[0].SharesClient, "a first client")
		for _, a := range s.Acquisitions {
			require(!a.Balanced || !a.SharesClient, "a load balancer for only one client")
			require(a.WindDown <= 3*a.Budget, "a wind-down of at most half the TTL")
			require(max(a.Start, a.Unblock, a.Leave) <= s.End(), "acquisitions that end with the faults")
		}
	}
}

func TestEverySeedDelaysARenewalBeyondTheInterval(t *testing.T) {
	for seed := range uint64(1000) {
		s := Draw(seed)
		overlaps := func(st Stranding) bool {
			interval := st.TTL / 3
			budget := st.TTL - interval - MinWindDown
			return st.Lease == Overlapped && st.Latency > interval && budget > st.TTL*4/10
		}
		if !slices.ContainsFunc(s.Strandings, overlaps) {
			t.Fatalf("seed %d: no renewals overlap\n%s", seed, s)
		}
		if len(s.Strandings) > 2*Nodes {
			t.Fatalf("seed %d: there are more strandings than orders of the endpoints, so some share a connection", seed)
		}
	}
}

func TestEveryRoundOfABurstHasAllKindsOfCalls(t *testing.T) {
	for seed := range uint64(1000) {
		for round := range slices.Chunk(Draw(seed).Burst.Calls, 3) {
			mixed := slices.Contains(round, Call{Busy: true}) && slices.Contains(round, Call{Busy: false})
			if !round[0].GivesUp || !mixed {
				t.Fatalf("seed %d: a round is %v, want a call that gives up, and then a busy and a free lock", seed, round)
			}
		}
	}
}

func TestDefaultSeedsFreezeTheNodeOfABalancedWaiter(t *testing.T) {
	for seed := range uint64(DefaultSeeds) {
		s := Draw(1 + seed)
		for _, f := range s.Faults {
			affected := func(a Acquisition) bool {
				return a.Balanced && a.Role == Waiter && a.Node == f.Node && a.Unblock > f.From
			}
			if f.Kind == Freeze && slices.ContainsFunc(s.Acquisitions, affected) {
				return
			}
		}
	}
	t.Error("no waiter behind a load balancer starts at a node that freezes")
}

func TestDefaultSeedsCoverEveryFault(t *testing.T) {
	seen := map[any]bool{}
	for seed := range uint64(DefaultSeeds) {
		for _, f := range Draw(1 + seed).Faults {
			seen[f.Kind] = true
			seen[f.Direction] = true
		}
	}
	for _, want := range []any{Delay, Stall, Drop, Hang, Freeze, Kill, CutOff, Requests, Responses, Both} {
		if !seen[want] {
			t.Errorf("no fault has %q", want)
		}
	}
}
