package consensus

import (
	"context"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema/internal/lib/system/errno"
	"github.com/semanode/sema/internal/lib/wakeup"
)

// Raft checks for a silent leader at random intervals of one to two election timeouts, and grants no
// votes while it knows a leader. This file detects failures sooner. A leader counts as failed after a
// full election timeout of silence, or earlier if its process has died. A dead process is recognized by
// three signs together:
//
//   - An incoming connection was closed, which the kernel does as soon as a process exits.
//   - The leader has been silent for longer than its interval between messages.
//   - The leader's port refuses connections.
//
// No single sign is enough: connections get reset, machines get busy, and firewalls reject new
// connections while established ones keep working. Every voter must observe the signs itself. Terms and
// logs still decide the election, so a false positive costs an election but never a lock.

// Divisors of the election timeout.
const (
	// A leader can count as dead only after a silence of 1/silencesPerTimeout. A live leader sends a
	// message every one or two pauses of 1/pausesPerTimeout.
	silencesPerTimeout = 8
	pausesPerTimeout   = 25
	// A lease is slightly shorter than that silence, so it expires before another node can be elected.
	leasesPerTimeout = silencesPerTimeout + 2
)

// LeaseDuration returns how long a leader may serve requests from its local state after sending a
// message that a quorum acknowledged.
func LeaseDuration(electionTimeout time.Duration) time.Duration {
	return electionTimeout / leasesPerTimeout
}

// maxRefusal is how long a nearby machine may take to refuse a connection. Where nodes are far apart, the election
// timeout is longer, and so is this limit.
const maxRefusal = 100 * time.Millisecond

// lastHeard returns when this node last heard from its leader. Raft updates its own value late, after
// writing the received entries, so the time at which the leader became known also counts.
func (r *Raft) lastHeard() time.Time {
	last := r.LastContact()
	if known, ok := r.leaderChanged.get(); ok && known.After(last) {
		return known
	}
	return last
}

// noteLeaderChanges records when a leader becomes known, or is lost. Raft calls the filter in its main loop.
func (r *Raft) noteLeaderChanges() {
	r.RegisterObserver(raft.NewObserver(nil, false, func(o *raft.Observation) bool {
		if _, changed := o.Data.(raft.LeaderObservation); changed {
			r.leaderChanged.setNow()
		}
		return false
	}))
}

// LeaderWasSilent reports whether the last check found the leader silent for nearly the election
// timeout. It resets the flag.
func (r *Raft) LeaderWasSilent() bool { return r.silent.Swap(false) }

// isLeaderGone reports whether the leader has failed or there is none. If the result is about to become
// clear, it waits.
func (r *Raft) isLeaderGone(ctx context.Context, leader raft.ServerAddress) bool {
	timeout := r.electionTimeout()
	silence := timeout / silencesPerTimeout
	almost := timeout - 2*silence // a candidate may have last heard from the leader slightly earlier than this node
	for ctx.Err() == nil {
		now, _ := r.LeaderWithID()
		state := r.State()
		candidateWithLeader := state == raft.Candidate && leader != ""
		following := state == raft.Follower || candidateWithLeader
		if now != leader || !following {
			return false // for a candidate that has a leader, see hasStaleLeader
		}
		last := r.lastHeard()
		silent := time.Since(last)
		r.silent.Store(silent >= almost)
		disconnected := r.trans.disconnects.since(last.Add(-silence))
		switch {
		case leader == "" || silent >= timeout:
			return true
		case disconnected && silent >= silence:
			if r.refusesConnections(ctx, leader) {
				return true
			}
			wakeup.Sleep(ctx, min(silence, timeout-silent)) // a packet may have been lost
		case disconnected:
			wakeup.Sleep(ctx, silence-silent)
		case silent >= almost:
			wakeup.Sleep(ctx, timeout-silent)
		default:
			return false
		}
	}
	return false
}

func (r *Raft) refusesConnections(ctx context.Context, addr raft.ServerAddress) bool {
	ctx, cancel := context.WithTimeout(ctx, max(maxRefusal, r.electionTimeout()/silencesPerTimeout))
	defer cancel()
	_, hostPort := splitMemberAddress(addr)
	conn, err := r.trans.cfg.Dial(ctx, hostPort)
	if err == nil {
		_ = conn.Close() // the connection was only a test
		return false
	}
	return isRefusal(err)
}

// isRefusal reports whether every address that was tried has refused the connection.
func isRefusal(err error) bool {
	if several, ok := err.(interface{ Unwrap() []error }); ok {
		return !slices.ContainsFunc(several.Unwrap(), func(err error) bool { return !isRefusal(err) })
	}
	return errno.Is(err, syscall.ECONNREFUSED)
}

// lostLeader returns this node's leader, as raft encodes it, if the leader has failed and the candidate
// is another member. Otherwise it returns nil.
func (r *Raft) lostLeader(ctx context.Context, candidate raft.ServerID) []byte {
	addr, id := r.LeaderWithID()
	if addr == "" || id == candidate || !r.isLeaderGone(ctx, addr) {
		return nil
	}
	return r.trans.EncodePeer(id, addr)
}

// atomicTime is a time that is safe for concurrent use. The zero value is unset.
type atomicTime struct{ p atomic.Pointer[time.Time] }

func (a *atomicTime) setNow() {
	now := time.Now()
	a.p.Store(&now)
}

func (a *atomicTime) get() (at time.Time, ok bool) {
	if p := a.p.Load(); p != nil {
		return *p, true
	}
	return time.Time{}, false
}
