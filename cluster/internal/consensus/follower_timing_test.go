package consensus

import (
	"fmt"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// recordWrites records n requests that do not overlap.
func recordWrites(f *followerTiming, n, bytes int, took time.Duration) {
	entries := []*raft.Log{{Data: make([]byte, bytes)}}
	for range n {
		f.recordWrite(entries, f.lastWrite, took)
	}
}

func TestTimingIgnoresBusyCPU(t *testing.T) {
	var f followerTiming
	f.recordHeartbeat(100 * time.Microsecond)
	recordWrites(&f, 1, 100, 300*time.Microsecond)
	recordWrites(&f, slowScore-1, 100, 20*time.Millisecond)
	recordWrites(&f, slowScore, maxScoredBytes+1, time.Second)
	if got, _ := f.estimate(); got.Total() != 0 {
		t.Errorf("below the threshold: got %v, want zero", got)
	}
	recordWrites(&f, 1, 100, 20*time.Millisecond)
	if got, _ := f.estimate(); got.Total() == 0 {
		t.Error("at the threshold: got no estimate")
	}
	recordWrites(&f, 1, 100, 300*time.Microsecond)
	if got, _ := f.estimate(); got.Total() != 0 {
		t.Errorf("after one fast response: got %v, want zero", got)
	}
}

func TestTimingDependsOnShareOfFastResponses(t *testing.T) {
	for slowPerFast, wantSlow := range map[int]bool{1: false, 4: false, 10: true, 100: true} {
		var f followerTiming
		f.recordHeartbeat(100 * time.Microsecond)
		for range 1000 {
			recordWrites(&f, slowPerFast, 100, 3*time.Millisecond)
			recordWrites(&f, 1, 100, 300*time.Microsecond)
		}
		if got, _ := f.estimate(); (got.Total() > 0) != wantSlow {
			t.Errorf("with %d slow responses for each fast one: got %v", slowPerFast, got)
		}
		recordWrites(&f, 16, 100, 300*time.Microsecond)
		if got, _ := f.estimate(); got.Total() != 0 {
			t.Errorf("after the follower became fast: got %v, want zero", got)
		}
	}
}

func TestTimingIgnoresOneStall(t *testing.T) {
	var f followerTiming
	f.recordHeartbeat(time.Millisecond)
	recordWrites(&f, 50, 100, 5*time.Millisecond)
	f.recordHeartbeat(time.Second)
	recordWrites(&f, 1, 100, time.Second)
	if got, _ := f.estimate(); got.RoundTrip != time.Millisecond || got.Write > 6*time.Millisecond {
		t.Errorf("got %v, want a round trip of 1ms and a write of at most 6ms", got)
	}
}

func TestTimingOfQuorum(t *testing.T) {
	const noPipeline = 0
	for name, tc := range map[string]struct {
		voters, nonVoters []time.Duration // the followers' round trips
		want              time.Duration
	}{
		"one node":                 {},
		"one node and a non-voter": {nonVoters: []time.Duration{5}},
		"three nodes":              {voters: []time.Duration{30, 5}, want: 5},
		"four nodes":               {voters: []time.Duration{30, 5, 7}, want: 7},
		"five nodes":               {voters: []time.Duration{30, 5, 40, 7}, want: 7},
		"near non-voter":           {voters: []time.Duration{30, 40}, nonVoters: []time.Duration{5, 5}, want: 30},
		"two of five are down":     {voters: []time.Duration{30, noPipeline, 5, noPipeline}, want: 30},
		"no quorum":                {voters: []time.Duration{noPipeline, noPipeline}},
	} {
		trans := &Transport{pipelines: map[*pipeline]struct{}{}}
		members := []raft.Server{{ID: "leader"}}
		add := func(suffrage raft.ServerSuffrage, roundTrips []time.Duration) {
			for _, roundTrip := range roundTrips {
				id := raft.ServerID(fmt.Sprint(len(members)))
				members = append(members, raft.Server{ID: id, Suffrage: suffrage})
				if roundTrip != noPipeline {
					trans.pipelines[&pipeline{member: id, timing: followerTiming{score: slowScore}}] = struct{}{}
				}
				trans.recordHeartbeat(id, roundTrip)
			}
		}
		add(raft.Voter, tc.voters)
		add(raft.Nonvoter, tc.nonVoters)
		if got := trans.quorumTiming(members).RoundTrip; got != tc.want {
			t.Errorf("%s: got %v, want %v", name, got, tc.want)
		}
	}
}
