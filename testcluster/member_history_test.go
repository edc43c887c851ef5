package testcluster

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/server/discovery"
)

const (
	maxHistoryMachines = 8
	historyStepTimeout = 10 * time.Second
)

// A memberHistory changes a cluster's membership at random while some of its nodes are down. Its operations may fail, as
// an operator's do, so it ignores their errors and reads the outcome from the disks.
type memberHistory struct {
	c      *Cluster
	chance *rand.Rand
	steps  []string             // for the message of a failure
	locks  map[string]sema.Info // those that were granted, by name
	stored chan struct{}        // signaled when a disk stores a membership

	mu          sync.Mutex
	memberships []raft.Log // all that any disk has stored
	committed   uint64     // the index of the newest membership that is known to be committed
}

func newMemberHistory(c *Cluster) *memberHistory {
	h := &memberHistory{c: c, chance: rand.New(rand.NewPCG(c.opts.Seed, 11)), locks: map[string]sema.Info{}, stored: make(chan struct{})}
	var first raft.Configuration
	for _, m := range c.machines {
		first.Servers = append(first.Servers, raft.Server{ID: raft.ServerID(m.id), Address: raft.ServerAddress(m.cfg.RaftAddr)})
		h.observe(m)
	}
	h.memberships = []raft.Log{{Index: 1, Term: 1, Data: raft.EncodeConfiguration(first)}}
	c.Leader()
	c.Eventually("every node has joined the cluster", c.checkBootstrapped)
	return h
}

// observe records the memberships that a machine stores.
func (h *memberHistory) observe(m *machine) {
	m.disk.OnStore(func(entries []*raft.Log) {
		h.c.journal.Record(m.id, entries)
		for _, entry := range entries {
			if entry.Type == raft.LogConfiguration {
				h.recordMembership(entry)
			}
		}
	})
}

func (h *memberHistory) recordMembership(entry *raft.Log) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.memberships = append(h.memberships, *entry)
	select {
	case h.stored <- struct{}{}:
	default:
	}
}

// candidates returns the committed membership, followed by all that may still replace it.
func (h *memberHistory) candidates() (all memberships) {
	for _, m := range h.c.machines {
		if n := m.running(); n != nil {
			h.committed = max(h.committed, n.Identify(discovery.Introduction{}).MembershipIndex)
		}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, entry := range h.memberships {
		if entry.Index >= h.committed {
			all = append(all, raft.DecodeConfiguration(entry.Data))
		}
	}
	return all
}

// memberships are configurations of which any may turn out to be the committed one.
type memberships []raft.Configuration

// include reports whether any of the memberships lists the machine.
func (all memberships) include(m *machine) bool {
	return slices.ContainsFunc(all, func(c raft.Configuration) bool { return slices.ContainsFunc(c.Servers, m.runs) })
}

// haveMajority reports whether the machines are a majority of each membership's voters.
func (all memberships) haveMajority(machines []*machine, counts func(*machine, raft.Server) bool) bool {
	for _, c := range all {
		voters := 0
		present := 0
		for _, s := range c.Servers {
			if s.Suffrage != raft.Voter {
				continue
			}
			voters++
			if slices.ContainsFunc(machines, func(m *machine) bool { return counts(m, s) }) {
				present++
			}
		}
		if present <= voters/2 {
			return false
		}
	}
	return true
}

// runs reports whether a member is this machine's node.
func (m *machine) runs(s raft.Server) bool {
	id, _, _ := strings.Cut(string(s.ID), "@")
	return id == m.id
}

// runsAtListedAddress is like runs, but is false if the node has moved since.
func (m *machine) runsAtListedAddress(s raft.Server) bool {
	return m.runs(s) && string(s.Address) == m.cfg.RaftAddr
}

// run performs a random number of steps, and then stops all machines.
func (h *memberHistory) run() {
	for range 4 + h.chance.IntN(12) {
		h.step()
		time.Sleep(time.Duration(h.chance.IntN(4000)) * time.Millisecond)
	}
	if h.chance.IntN(2) == 0 {
		h.interruptChange()
	}
	h.candidates() // the last chance to read the committed membership from a node
	killAll(h.c.machines)
	h.c.net.Reset(anyLink)
	h.c.Heal()
}

func anyLink(_, _ string) bool { return true }

func (h *memberHistory) note(action string, m *machine) { h.steps = append(h.steps, action+" "+m.id) }

func (h *memberHistory) anyMachine() *machine { return h.c.machines[h.chance.IntN(len(h.c.machines))] }

// step performs one operation that leaves a majority running, and then acquires a lock.
func (h *memberHistory) step() {
	ctx, cancel := context.WithTimeout(context.Background(), historyStepTimeout)
	defer cancel()
	m := h.anyMachine()
	others := slices.DeleteFunc(slices.Clone(h.c.machines), func(other *machine) bool { return other == m || other.running() == nil })
	isDown := m.running() == nil
	isNeeded := !h.candidates().haveMajority(others, (*machine).runsAtListedAddress)

	n := h.chance.IntN(12)
	switch {
	case n < 5:
		h.changeMembership(ctx)
	case isDown && n < 7:
		h.note("start", m)
		_ = m.restart(ctx)
	case isDown || isNeeded:
	case n == 5:
		h.move(ctx, m)
	case n == 6:
		h.transferTo(ctx, m)
	case n < 9:
		h.killWithUncommittedEntries(ctx, m)
	default:
		h.note("kill", m)
		m.kill(false)
	}
	h.acquire()
}

func (h *memberHistory) acquire() {
	ctx, cancel := context.WithTimeout(context.Background(), historyStepTimeout)
	defer cancel()
	leader := h.c.currentLeader()
	if leader == nil {
		return
	}
	name := fmt.Sprint("lock", h.chance.Uint64())
	info, err := leader.Acquire(ctx, name, "test", time.Hour)
	if err == nil {
		h.locks[name] = info
	}
}

func (h *memberHistory) move(ctx context.Context, m *machine) {
	h.note("move", m)
	m.kill(false)
	m.cfg.RaftAddr = fmt.Sprintf("%s:%d", m.id, 8000+len(h.steps))
	m.cfg.RaftAdvertise = m.cfg.RaftAddr
	_ = m.restart(ctx)
	if h.chance.IntN(4) > 0 { // an unfinished move excuses a majority, so most must finish
		time.Sleep(3 * h.c.opts.ElectionTimeout)
	}
}

func (h *memberHistory) transferTo(ctx context.Context, m *machine) {
	leader := h.c.currentLeader()
	if leader == nil {
		return
	}
	h.note("transfer to", m)
	cl := leader.Client()
	_, _ = cl.TransferLeadership(ctx, m.id)
	_ = cl.Close()
}

// killWithUncommittedEntries leaves a longer log than that of the other nodes on m, if it is the leader.
func (h *memberHistory) killWithUncommittedEntries(ctx context.Context, m *machine) {
	h.note("isolate and kill", m)
	h.c.Isolate(m.id)
	cl := m.running().Client()
	for i := range 20 {
		brief, cancel := context.WithTimeout(ctx, 10*time.Millisecond)
		_, _ = cl.Acquire(brief, fmt.Sprint("lost", i), "test", time.Hour)
		cancel()
	}
	_ = cl.Close()
	m.kill(true)
	h.c.Heal()
}

// changeMembership adds or removes a node. A new node may get the ID and the address of a removed one.
func (h *memberHistory) changeMembership(ctx context.Context) {
	leader, err := h.c.awaitLeader()
	if err != nil {
		return
	}
	m := h.anyMachine()
	all := h.candidates()
	switch {
	case !all.include(m):
		h.note("wipe and add", m)
		m.kill(false)
		m.disk.Wipe()
	case h.shouldShrink(len(all[0].Servers)):
		h.note("remove", m)
		cl := leader.Client()
		_ = cl.RemoveNode(ctx, m.id, false)
		_ = cl.Close()
		return
	default:
		m = h.c.addMachine(nil, "")
		h.observe(m)
		h.note("add", m)
	}
	m.joinAddrs = []string{leader.RaftAdvertise()}
	for _, other := range h.c.machines {
		if other != m {
			m.joinAddrs = append(m.joinAddrs, other.cfg.RaftAddr)
		}
	}
	_ = m.restart(ctx)
}

// shouldShrink keeps the cluster between two and six members.
func (h *memberHistory) shouldShrink(members int) bool {
	switch {
	case members > 5 || len(h.c.machines) == maxHistoryMachines:
		return true
	case members > 3:
		return h.chance.IntN(2) == 0
	case members == 3:
		return h.chance.IntN(4) == 0
	default:
		return false
	}
}

// interruptChange cuts the network while a new membership has reached only some of the disks.
func (h *memberHistory) interruptChange() {
	ctx, cancel := context.WithTimeout(context.Background(), historyStepTimeout)
	defer cancel()
	writes := 1 + h.chance.IntN(6)
	var cutter sync.WaitGroup
	cutter.Go(func() {
		for range writes {
			select {
			case <-h.stored:
			case <-ctx.Done():
				return
			}
		}
		h.c.cut(anyLink)
	})
	h.changeMembership(ctx)
	cutter.Wait()
	h.steps = append(h.steps, fmt.Sprintf("(cut after %d writes)", writes))
}
