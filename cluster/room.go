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

// askMembersPeriod is how often a leader asks the members how much room they have.
const askMembersPeriod = time.Second

// maxUnanswered is how many questions in a row a member may leave unanswered before it no longer counts as one that
// has space on its disk.
const maxUnanswered = 3

// room is how much the members have room for, as far as this node knows. All have the same state, so the member with
// the least memory decides how large it may be. The leader asks all members once a second, and tells the followers
// which one has the least. So the next leader knows the limit even if that member does not answer then.
type room struct {
	maxState  atomic.Uint64                  // bytes that the state may take; 0: not known, or not limited
	fullDisks atomic.Pointer[sema.FullError] // nil: a majority has space on disk
	// biggest is the client that takes most of the state. Nil: the state is small, or this node does not lead.
	biggest atomic.Pointer[biggestClient]
	refused [shortageKinds]atomic.Uint64 // how many acquires and waits were refused, by kind of shortage

	mu          sync.Mutex
	members     map[string]memberRoom // by node id; bounded by the membership
	leastMember string                // the member with the least memory; "" if none is known to have a limit
}

// memberRoom is the last answer of a member.
type memberRoom struct {
	transport.Room
	unanswered int // questions since then
}

// least returns how large the state may be, and which member's memory limits it.
func (r *room) least() (most uint64, member string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.maxState.Load(), r.leastMember
}

// noteAnswer records how much room a member has, or that it did not answer this leader.
func (r *room) noteAnswer(member string, said transport.Room, answered bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.members == nil {
		r.members = map[string]memberRoom{}
	}
	if m := r.members[member]; answered {
		r.members[member] = memberRoom{Room: said}
	} else {
		m.unanswered++
		r.members[member] = m
	}
}

// toldByLeader replaces what this node knows of the others by what the leader knows.
func (r *room) toldByLeader(leader transport.Room) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.members = map[string]memberRoom{}
	if leader.LeastOf != "" {
		r.members[leader.LeastOf] = memberRoom{Room: transport.Room{StateMost: leader.Least}}
	}
}

// update calculates the limits of the cluster from this node's own room and the answers of the other members.
func (r *room) update(self string, own transport.Room, servers []raft.Server) {
	r.mu.Lock()
	defer r.mu.Unlock()
	most, by := own.StateMost, self
	voters, unheard, short := 0, 0, []string(nil)
	ids := map[string]bool{}
	for _, s := range servers {
		id := member.NodeID(s.ID)
		ids[id] = true
		m := r.members[id]
		if id == self {
			m = memberRoom{Room: own}
		}
		if m.StateMost != 0 && (most == 0 || m.StateMost < most) {
			most, by = m.StateMost, id
		}
		switch {
		case s.Suffrage != raft.Voter:
			continue
		case m.DiskFree < m.DiskNeeded:
			short = append(short, id)
		case m.unanswered >= maxUnanswered:
			unheard++
		}
		voters++
	}
	maps.DeleteFunc(r.members, func(id string, _ memberRoom) bool { return !ids[id] })
	if most == 0 {
		by = ""
	}
	r.maxState.Store(most)
	r.leastMember = by
	var disks *sema.FullError
	if len(short) > 0 && voters-unheard-len(short) <= voters/2 {
		slices.Sort(short)
		disks = &sema.FullError{Of: "disks", Advice: "fewer than a majority of the nodes have space for the log and a snapshot: free disk space on " + strings.Join(short, " and ")}
	}
	r.fullDisks.Store(disks) // with a single Store: a call must not find room in between
}

// updateRoom calculates the limits of the cluster, as far as this node knows them. It is called at least once a
// second while there is a leader.
func (n *Node) updateRoom() {
	n.limitWaits()
	n.room.update(n.cfg.ID, n.ownRoom(), n.raft.GetConfiguration().Configuration().Servers)
}

// askMembers asks the other members for their room and access, all at once, and waits for a second at most.
func (n *Node) askMembers(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, peerStatusTimeout)
	defer cancel()
	var wg sync.WaitGroup
	for _, s := range n.raft.GetConfiguration().Configuration().Servers {
		if s.ID == n.member() {
			continue
		}
		wg.Go(func() {
			st := n.peerStatus(ctx, s)
			if errors.Is(ctx.Err(), context.Canceled) {
				return // this node has stopped asking, which says nothing about the member
			}
			n.room.noteAnswer(st.ID, st.Room, st.Err == "")
			n.updateRoom()
			n.accessByMember.noteAnswer(st.ID, st.Access, st.Err == "")
		})
	}
	wg.Wait()
}

// watchRoom keeps the limits of the cluster up to date while this node leads.
func (l *leader) watchRoom() {
	again := time.NewTicker(askMembersPeriod)
	defer again.Stop()
	var told roomLog
	for {
		l.node.askMembers(l.ctx)
		l.node.updateRoom()
		told.report(l)
		l.node.logAccess()
		select {
		case <-l.ctx.Done():
			return
		case <-again.C:
		}
	}
}
