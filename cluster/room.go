package cluster

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cluster/internal/member"
	"github.com/semanode/sema/transport"
)

// PollPeriod is the interval at which the leader polls the members for their capacity.
const pollPeriod = time.Second

// MaxMissedPolls is the number of consecutive polls that a member may miss before it no longer counts
// as having disk space.
const maxMissedPolls = 3

// A Tracker computes the cluster's capacity from what the members report. Every member stores the whole
// state, so the one with the least memory limits its size. The leader polls all members once per second
// and shares the smallest limit with the followers, so the next leader knows the limit even if that
// member is unreachable by then.
type room struct {
	maxState  atomic.Uint64                  // the limit for the state, in bytes; 0 if unknown or unlimited
	fullDisks atomic.Pointer[sema.FullError] // nil if a majority has disk space
	// largest is the client that uses the most state memory. It is nil if the state is small or this
	// node does not lead.
	largest  atomic.Pointer[largestClient]
	rejected [shortageKinds]atomic.Uint64 // rejected acquires and waits, by kind of shortage

	mu          sync.Mutex
	members     map[string]memberReport // by node ID; bounded by the membership
	leastMember string                  // the member with the least memory; "" if no limit is known
}

// memberReport is the capacity that a member reported last.
type memberReport struct {
	transport.Room
	missedPolls int // polls without a response since then
}

// Least returns the limit for the state, and the member whose memory determines it.
func (r *room) least() (limit uint64, member string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.maxState.Load(), r.leastMember
}

// RecordPoll records the capacity that a member reported to this leader, or that it did not respond.
func (r *room) recordPoll(member string, report transport.Room, responded bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.members == nil {
		r.members = map[string]memberReport{}
	}
	if m := r.members[member]; responded {
		r.members[member] = memberReport{Room: report}
	} else {
		m.missedPolls++
		r.members[member] = m
	}
}

// SetFromLeader replaces the members' reports with the smallest limit that the leader knows.
func (r *room) setFromLeader(leader transport.Room) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.members = map[string]memberReport{}
	if leader.LeastOf != "" {
		r.members[leader.LeastOf] = memberReport{Room: transport.Room{StateMost: leader.Least}}
	}
}

// Update computes the cluster's limits from this node's own capacity and the other members' reports.
func (r *room) update(self string, own transport.Room, servers []raft.Server) {
	r.mu.Lock()
	defer r.mu.Unlock()
	limit, by := own.StateMost, self
	voters, unreachable, short := 0, 0, []string(nil)
	ids := map[string]bool{}
	for _, s := range servers {
		id := member.NodeID(s.ID)
		ids[id] = true
		m := r.members[id]
		if id == self {
			m = memberReport{Room: own}
		}
		if m.StateMost != 0 && (limit == 0 || m.StateMost < limit) {
			limit, by = m.StateMost, id
		}
		switch {
		case s.Suffrage != raft.Voter:
			continue
		case m.DiskFree < m.DiskNeeded:
			short = append(short, id)
		case m.missedPolls >= maxMissedPolls:
			unreachable++
		}
		voters++
	}
	maps.DeleteFunc(r.members, func(id string, _ memberReport) bool { return !ids[id] })
	if limit == 0 {
		by = ""
	}
	r.maxState.Store(limit)
	r.leastMember = by
	var disks *sema.FullError
	if len(short) > 0 && voters-unreachable-len(short) <= voters/2 {
		slices.Sort(short)
		disks = &sema.FullError{Of: "disks", Advice: "fewer than a majority of the nodes have space for the log and a snapshot: free disk space on " + strings.Join(short, " and ")}
	}
	r.fullDisks.Store(disks) // a single Store, so that no call sees an intermediate value
}

// updateCapacity recomputes the cluster's limits. It is called at least once per second while there is
// a leader.
func (n *Node) updateCapacity() {
	n.limitWaits()
	n.room.update(n.cfg.ID, n.ownCapacity(), n.raft.GetConfiguration().Configuration().Servers)
}

// pollMembers fetches the capacity and access mode of all other members concurrently. It waits for at
// most one second.
func (n *Node) pollMembers(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, peerStatusTimeout)
	defer cancel()
	var wg sync.WaitGroup
	for _, s := range n.raft.GetConfiguration().Configuration().Servers {
		if s.ID == n.serverID() {
			continue
		}
		wg.Go(func() {
			st := n.peerStatus(ctx, s)
			if errors.Is(ctx.Err(), context.Canceled) {
				return // canceled by this node, which is not the member's failure
			}
			n.room.recordPoll(st.ID, st.Room, st.Err == "")
			n.updateCapacity()
			n.accessByMember.recordPoll(st.ID, st.Access, st.Err == "")
		})
	}
	wg.Wait()
}

// watchCapacity keeps the cluster's limits up to date during a term as leader.
func (l *leader) watchCapacity() {
	ticker := time.NewTicker(pollPeriod)
	defer ticker.Stop()
	var capacityLog roomLog
	for {
		l.node.pollMembers(l.ctx)
		l.node.updateCapacity()
		capacityLog.report(l)
		l.node.logAccess()
		select {
		case <-l.ctx.Done():
			return
		case <-ticker.C:
		}
	}
}
