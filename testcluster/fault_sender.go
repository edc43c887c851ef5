package testcluster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/host/memnet"
)

// senderFaults returns the faults of the goroutines with which a leader sends its log.
func senderFaults() []Fault {
	return []Fault{{
		Name: "sender-stalled", About: "a leader's replication goroutines are paused between two log reads, until the node follows another leader",
		On: OnCluster, MinFor: time.Second, MaxFor: 10 * time.Second,
		Applies: func(c *Cluster, on string) bool { return len(c.machines) >= 3 && allWell(c, on) },
		Inject: func(c *Cluster, _ string, chance *rand.Rand) Injury {
			ids := c.IDs()
			chance.Shuffle(len(ids), func(i, j int) { ids[i], ids[j] = ids[j], ids[i] })
			var stopped atomic.Int64
			done := make(chan error, 1)
			c.mu.Lock()
			defer c.mu.Unlock()
			c.operators.Go(func() {
				var err error
				for try := 0; try < 5 && stopped.Load() == 0 && err == nil; try++ { // may fail, if the leader changes too early
					err = c.stallSenders(ids, &stopped)
				}
				done <- err
			})
			return Injury{
				Undo:  func() error { return <-done }, // takes a few elections, however long the fault should last
				Proof: did("senders paused:", stopped.Load),
			}
		},
	}}
}

// logReads can stop the goroutines that read a machine's log in order to send it to followers.
type logReads struct{ pause atomic.Pointer[senderPause] }

type senderPause struct {
	from   uint64 // index of the first entry that they must not read
	resume chan struct{}
	waited atomic.Int64
}

// pass is called before each read. It blocks if the reader is to be stopped.
func (r *logReads) pass(index uint64) {
	if s := r.pause.Load(); s != nil && index >= s.from && calledBySender() {
		s.waited.Add(1)
		<-s.resume
	}
}

// calledBySender reports whether the caller is the function of raft that reads new entries for a
// follower.
func calledBySender() bool {
	var callers [16]uintptr
	frames := runtime.CallersFrames(callers[:runtime.Callers(2, callers[:])])
	for more := true; more; {
		var f runtime.Frame
		if f, more = frames.Next(); strings.HasSuffix(f.Function, ".setNewLogs") {
			return true
		}
	}
	return false
}

// stallSenders pauses the goroutines that send a leader's log, and resumes them when it is no
// longer the leader. Raft reads the entries that it sends one by one. If another leader's entries
// replace them meanwhile, it may send a mixture of both logs.
//
// First, the leader can only reach one follower, the victim. Its senders are stopped before they
// read a new entry. Then another leader is elected, and the old one takes over its log. Now the
// senders are resumed, and for a moment the victim gets messages from nobody else. It must not
// accept entries of a later term than the one that it knows.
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
	// If the rest are a majority, the next entry is sent to the victim and not committed.
	pause := &senderPause{from: nodeStatus(s.leader).CommitIndex + 2, resume: make(chan struct{})}
	s.old.logReads.pause.Store(pause)
	resume := sync.OnceFunc(func() { close(pause.resume) })
	defer resume()
	defer s.old.logReads.pause.Store(nil)
	defer s.writers.Wait()
	defer cancel()
	for range 10 {
		s.write(s.leader)
	}
	<-time.After(c.opts.ElectionTimeout / 4)

	if err := s.depose(term, pause.from); err != nil {
		return err
	}
	s.partition([]string{s.victim.id}, s.rest)
	resume()
	for range 100 { // until the victim hears of the new term
		<-time.After(5 * time.Millisecond)
		if err := c.checkTerm(s.victim); err != nil {
			return err
		}
	}
	stopped.Store(pause.waited.Load())
	return nil
}

// senderStall is one run of stallSenders.
type senderStall struct {
	c       *Cluster
	ctx     context.Context // of the writers
	writers sync.WaitGroup
	leader  *cluster.Node
	old     *machine // the leader's
	victim  *machine
	rest    []string // the other followers; clipped, so that append makes another slice
	heal    func()   // ends the present partition
}

func (s *senderStall) chooseNodes(ids []string) error {
	if err := s.c.await("a leader is elected", func() error {
		if s.leader = s.c.leading(); s.leader == nil {
			return errors.New("no leader")
		}
		return nil
	}); err != nil {
		return err
	}
	s.old = s.c.machine(s.leader.ID())
	followers := slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return id == s.old.id })
	s.victim, s.rest = s.c.machine(followers[0]), slices.Clip(followers[1:])
	return nil
}

// partition replaces the last partition, without a moment in between at which all nodes reach each
// other.
func (s *senderStall) partition(groups ...[]string) {
	next := s.c.net.Impose(&memnet.Rule{Block: true, Match: partitioned(groups...)})
	s.heal()
	s.heal = next
}

// write proposes an entry, and does not wait for it to be committed.
func (s *senderStall) write(n *cluster.Node) {
	s.writers.Go(func() {
		_, _ = n.Acquire(s.ctx, fmt.Sprintf("stalled at %v", s.c.Elapsed()), "a sender", sema.MinTimeout)
	})
	<-time.After(10 * time.Millisecond)
}

// depose makes another node the leader, and waits until the old leader has applied the log of the
// new one up to an index.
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
	s.old.logReads.pause.Store(nil) // senders that have stopped remain so
	others := append(s.rest, s.old.id)
	if 2*len(s.rest) <= len(s.c.machines) { // the rest need the old leader for a majority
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

// successor waits until another node than the old leader leads a later term. If the old leader is
// elected again, successor transfers the leadership to its heir.
func (c *Cluster) successor(old *cluster.Node, term uint64, heir string) (next *cluster.Node, err error) {
	operator, err := c.operator()
	if err != nil {
		return nil, err
	}
	err = c.await("another node becomes the leader", func() error {
		next = c.leading()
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

// checkTerm reports a node whose disk took an entry of a later term than the node is in. Terms only rise.
func (c *Cluster) checkTerm(m *machine) error {
	latest := c.journal.latestTerm(m.id)
	if n := m.running(); n != nil {
		if now := nodeStatus(n).Term; now < latest {
			return fmt.Errorf("%s has an entry of term %d in its log, and is in term %d", m.id, latest, now)
		}
	}
	return nil
}
