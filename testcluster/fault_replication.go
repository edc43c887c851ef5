package testcluster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/testkit/memnet"
)

// senderFaults returns the faults that pause a leader's replication goroutines.
func senderFaults() []Fault {
	return []Fault{{
		Name:  "sender-stalled",
		About: "a leader's replication goroutines are paused between two log reads, until the node follows another leader",
		On:    OnCluster, MinFor: time.Second, MaxFor: 10 * time.Second,
		Applies: replicated,
		Inject: func(c *Cluster, _ string, chance *rand.Rand) Injury {
			ids := c.IDs()
			chance.Shuffle(len(ids), func(i, j int) { ids[i], ids[j] = ids[j], ids[i] })
			var stopped atomic.Int64
			done := make(chan error, 1)
			c.mu.Lock()
			defer c.mu.Unlock()
			c.operators.Go(func() {
				var err error
				for try := 0; try < 5 && stopped.Load() == 0 && err == nil; try++ { // a try has no effect if the leader changes too early
					err = c.stallSenders(ids, &stopped)
				}
				done <- err
			})
			return Injury{
				Undo:  func() error { return <-done }, // takes a few elections, regardless of the fault's scheduled duration
				Proof: countProof("senders paused:", stopped.Load),
			}
		},
	}}
}

// stallSenders pauses a leader's replication goroutines, and resumes them after it was deposed. Raft
// reads the entries to send one at a time, so if a new leader overwrites them in between, it may send a
// mixture of both logs.
//
// First the leader is partitioned with one follower, the victim, and its senders are paused before they
// read a new entry. Then another node is elected, and its log replaces the old leader's. Finally the
// senders are resumed while the victim can receive messages only from them. The victim must not store
// entries of a later term than its own.
func (c *Cluster) stallSenders(ids []string, stopped *atomic.Int64) error {
	ctx, cancel := context.WithCancel(c.operatorCtx)
	defer cancel()
	s := &senderStall{c: c, ctx: ctx, heal: func() {}}
	if err := s.chooseNodes(ids); err != nil {
		return err
	}
	defer func() { s.heal() }()

	s.partition([]string{s.old.id, s.victim.id}, s.rest)
	term := nodeStatus(s.leader).Term
	// If the other followers form a majority, the next entry reaches the victim but is not committed.
	from := nodeStatus(s.leader).CommitIndex + 2
	pause := s.old.logReads.PauseSenders(from)
	resume := sync.OnceFunc(pause.Resume)
	defer resume()
	defer s.old.logReads.Disarm()
	defer s.writers.Wait()
	defer cancel()
	for range 10 {
		s.write(s.leader)
	}
	<-time.After(c.opts.ElectionTimeout / 4)

	if err := s.depose(term, from); err != nil {
		return err
	}
	s.partition([]string{s.victim.id}, s.rest)
	resume()
	for range 100 { // long enough for the victim to learn of the new term
		<-time.After(5 * time.Millisecond)
		if err := c.checkTerm(s.victim); err != nil {
			return err
		}
	}
	stopped.Store(pause.Paused())
	return nil
}

type senderStall struct {
	c       *Cluster
	ctx     context.Context // cancels the writers
	writers sync.WaitGroup
	leader  *cluster.Node
	old     *machine // the leader's machine
	victim  *machine
	rest    []string // the other followers; clipped so that append copies
	heal    func()   // removes the current partition
}

func (s *senderStall) chooseNodes(ids []string) (err error) {
	if s.leader, err = s.c.awaitLeader(); err != nil {
		return err
	}
	s.old = s.c.machine(s.leader.ID())
	followers := slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return id == s.old.id })
	s.victim = s.c.machine(followers[0])
	s.rest = slices.Clip(followers[1:])
	return nil
}

// partition replaces the previous partition, without an instant at which all nodes are connected.
func (s *senderStall) partition(groups ...[]string) {
	next := s.c.net.Impose(&memnet.Rule{Block: true, Match: partitioned(groups...)})
	s.heal()
	s.heal = next
}

// write proposes an entry without waiting for it to be committed.
func (s *senderStall) write(n *cluster.Node) {
	s.writers.Go(func() {
		_, _ = n.Acquire(s.ctx, fmt.Sprintf("stalled at %v", s.c.Elapsed()), "a sender", sema.MinTimeout)
	})
	<-time.After(10 * time.Millisecond)
}

// depose makes another node the leader, and waits until the old leader has applied the new leader's log
// up to index.
func (s *senderStall) depose(term, index uint64) error {
	s.partition([]string{s.old.id}, []string{s.victim.id}, s.rest)
	if err := s.c.await(s.old.id+" is no longer the leader", func() error {
		if s.leader.IsLeader() {
			return errors.New("still the leader")
		}
		return nil
	}); err != nil {
		return err
	}
	s.old.logReads.Disarm()
	others := append(s.rest, s.old.id)
	if 2*len(s.rest) <= len(s.c.machines) { // the other followers need the old leader for a majority
		s.partition([]string{s.victim.id}, others)
	}
	next, err := s.c.successor(s.leader, term, s.rest[0])
	if err != nil {
		return err
	}
	s.partition([]string{s.victim.id}, others)
	return s.c.await(s.old.id+" has the next leader's entries", func() error {
		s.write(next)
		if st := nodeStatus(s.leader); st.AppliedIndex < index {
			return fmt.Errorf("it has applied entry %d of %d", st.AppliedIndex, index)
		}
		return nil
	})
}

// successor waits until a node other than old is the leader of a later term. If old is re-elected,
// successor transfers leadership to heir.
func (c *Cluster) successor(old *cluster.Node, term uint64, heir string) (next *cluster.Node, err error) {
	operator, err := c.operator()
	if err != nil {
		return nil, err
	}
	err = c.await("another node becomes the leader", func() error {
		next = c.currentLeader()
		if next == nil || nodeStatus(next).Term == term {
			return errors.New("no new leader")
		}
		if next != old {
			return nil
		}
		ctx, cancel := context.WithTimeout(c.operatorCtx, operatorTimeout)
		defer cancel()
		_, err := operator.TransferLeadership(ctx, heir)
		return fmt.Errorf("%s is the leader again; requested a leadership transfer: %w", old.ID(), err)
	})
	return next, err
}

// checkTerm returns an error if a node has stored an entry of a later term than its current term.
func (c *Cluster) checkTerm(m *machine) error {
	latest := c.journal.LatestTerm(m.id)
	if n := m.running(); n != nil {
		if now := nodeStatus(n).Term; now < latest {
			return fmt.Errorf("%s has an entry of term %d in its log, and is in term %d", m.id, latest, now)
		}
	}
	return nil
}

func snapshotFaults() []Fault {
	return []Fault{{
		Name: "snapshot-paused", About: "the leader's process is paused while it sends snapshots to other nodes",
		MinFor: 5 * time.Second, MaxFor: 60 * time.Second,
		Applies: func(c *Cluster, on string) bool {
			n := c.machine(on).running()
			return n != nil && n.IsLeader() && leavesMajority(c, on)
		},
		Inject: func(c *Cluster, on string, _ *rand.Rand) Injury {
			m := c.machine(on)
			voters := 0
			for _, id := range c.others(on) {
				if c.machine(id).isVoter() {
					voters++
				}
			}
			pause := m.raftFaults.PauseDuringSnapshots(&m.gate, voters)
			return Injury{Undo: undoWith(pause.End), Proof: pause.Proof}
		},
	}}
}

// messageFaults returns the faults that duplicate and reorder Raft messages.
func messageFaults() []Fault {
	duplicating := func(upTo time.Duration) func(*Cluster, string, *rand.Rand) Injury {
		return func(c *Cluster, on string, _ *rand.Rand) Injury {
			faults := c.machine(on).raftFaults
			before := faults.Copies()
			faults.StartDuplicating(upTo)
			return Injury{
				Undo:  undoWith(faults.StopDuplicating),
				Proof: countProof("copies:", func() int64 { return faults.Copies() - before }),
			}
		}
	}
	return []Fault{
		{
			Name: "duplicate", About: "a third of one node's Raft messages arrive twice",
			MinFor: 2 * time.Second, MaxFor: 40 * time.Second, Inject: duplicating(0),
		},
		{
			Name: "reorder", About: "copies of one node's Raft messages arrive up to 3 s late, after newer ones",
			MinFor: 2 * time.Second, MaxFor: 40 * time.Second, Inject: duplicating(3 * time.Second),
		},
	}
}
