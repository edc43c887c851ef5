package schedule

import (
	"reflect"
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
			require(a.WindDown <= 3*a.Budget, "a wind-down of at most half the TTL")
			require(max(a.Start, a.Unblock, a.Leave) <= s.End(), "acquisitions that end with the faults")
		}
	}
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
