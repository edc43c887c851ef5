package consensus

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// A follower is fast if it stays below both of these times. The intervals between its entries would then be
	// shorter than a timer can measure.
	fastWrite     = time.Millisecond
	fastRoundTrip = 4 * time.Millisecond

	// A busy CPU delays most responses, but a slow disk or link delays nearly all. Each slow response therefore adds 1 to
	// a follower's score, and each fast one subtracts fastWeight. The follower counts as slow from slowScore, or from
	// initialSlowScore if it has never been fast. Up to maxScore, a disk whose speed varies builds a reserve.
	fastWeight       = 4
	maxScore         = slowScore + 16*fastWeight
	slowScore        = 256
	initialSlowScore = 16
	// Larger requests do not raise the score, because they are typical of an overloaded leader.
	maxScoredBytes = 8 << 10

	heartbeatSamples = 16 // the round trip is the minimum of this many heartbeats
	writeSmoothing   = 8  // the inverse of a sample's weight in the average write time
	maxWriteOutlier  = 4  // a sample is capped at this multiple of the average, so that one stall has little effect
)

// Timing is the time that a follower needs to acknowledge an entry. It is an estimate, and must not affect safety.
type Timing struct {
	RoundTrip time.Duration
	Write     time.Duration // includes the sync, but not the wait for earlier writes
}

// Total returns the time from sending an entry to an idle follower until its response arrives.
func (t Timing) Total() time.Duration { return t.RoundTrip + t.Write }

// followerTiming estimates the [Timing] of one pipeline. It is safe for concurrent use.
type followerTiming struct {
	mu         sync.Mutex
	current    Timing
	roundTrips [heartbeatSamples]time.Duration // a ring buffer
	heartbeats int
	lastWrite  time.Time // when the follower last acknowledged entries
	score      int       // see slowScore
	wasFast    bool
}

// recordHeartbeat records the response time of a heartbeat, which does not wait for the follower's disk.
func (f *followerTiming) recordHeartbeat(took time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.roundTrips[f.heartbeats%heartbeatSamples] = took
	f.heartbeats++
	f.current.RoundTrip = slices.Min(f.roundTrips[:min(f.heartbeats, heartbeatSamples)])
}

// recordWrite records that the follower acknowledged a request, took after it was sent.
func (f *followerTiming) recordWrite(entries []*raft.Log, sent time.Time, took time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(entries) == 0 || f.heartbeats == 0 {
		return
	}
	atFollower := max(took-f.current.RoundTrip, 0)
	if atFollower < fastWrite && f.current.RoundTrip < fastRoundTrip {
		f.score = max(f.score-fastWeight, 0)
		f.wasFast = true
	} else if dataBytes(entries) <= maxScoredBytes {
		f.score = min(f.score+1, maxScore)
	}

	received := sent.Add(took)
	write := min(atFollower, received.Sub(f.lastWrite)) // it cannot have begun before the previous one ended
	write = min(write, maxWriteOutlier*max(f.current.Write, fastWrite))
	f.current.Write += (write - f.current.Write) / writeSmoothing
	f.lastWrite = received
}

func dataBytes(entries []*raft.Log) (n int) {
	for _, e := range entries {
		n += len(e.Data)
	}
	return n
}

// estimate returns the follower's timing, which is zero if it is fast. It returns false if there are too few samples.
func (f *followerTiming) estimate() (Timing, bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	required := initialSlowScore
	if f.wasFast {
		required = slowScore
	}
	if f.score < required {
		return Timing{}, f.wasFast
	}
	return f.current, true
}

// recordHeartbeat passes the response time of a heartbeat to the member's pipeline, if it has one.
func (t *Transport) recordHeartbeat(id raft.ServerID, took time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for p := range t.pipelines {
		if p.member == id {
			p.timing.recordHeartbeat(took)
		}
	}
}

// QuorumTiming returns the timing of the follower that usually completes a quorum. It returns zero if that follower
// is fast, if too few followers have been measured, or if a quorum needs no follower.
func (r *Raft) QuorumTiming() Timing {
	if !r.trans.hasSlowFollower() { // avoids the allocation in GetConfiguration
		return Timing{}
	}
	return r.trans.quorumTiming(r.GetConfiguration().Configuration().Servers)
}

func (t *Transport) hasSlowFollower() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for p := range t.pipelines {
		if timing, _ := p.timing.estimate(); timing.Total() > 0 {
			return true
		}
	}
	return false
}

// quorumTiming considers only the voters that have a measured pipeline. One that is frozen or far behind has none.
func (t *Transport) quorumTiming(members []raft.Server) Timing {
	t.mu.Lock()
	defer t.mu.Unlock()
	voters := 0
	var followers []Timing
	for _, s := range members {
		if s.Suffrage != raft.Voter {
			continue
		}
		voters++
		for p := range t.pipelines {
			if p.member != s.ID {
				continue
			}
			if timing, ok := p.timing.estimate(); ok {
				followers = append(followers, timing)
			}
		}
	}
	needed := voters / 2 // in addition to the leader
	if needed == 0 || len(followers) < needed {
		return Timing{}
	}
	slices.SortFunc(followers, func(a, b Timing) int { return cmp.Compare(a.Total(), b.Total()) })
	return followers[needed-1]
}
