package fsm_test

import (
	"bytes"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/testutil"
)

// manyHolds is enough for a snapshot to be written in several parts.
const manyHolds = 4_000

// Two snapshots, captured at different times, are written while the holds, queues and clients that they
// share with the state are modified.
func TestSnapshotIgnoresConcurrentEntries(t *testing.T) {
	testutil.Slow(t)
	m, _ := withHolds(t, manyHolds)
	withQueues(t, m)
	changes := &changes{tb: t, m: m}
	var wants [][]byte
	var writing sync.WaitGroup
	applied := make(chan struct{}) // each value allows one write to a sink
	sinks := [2]*steppedSink{{applied: applied}, {applied: applied}}
	for _, s := range sinks {
		for range 5 {
			changes.apply()
		}
		wants = append(wants, snapshotOf(t, m))
		captured := capture(t, m)
		writing.Go(func() {
			if err := captured.Persist(s); err != nil {
				t.Error(err)
			}
		})
	}
	written := make(chan struct{})
	go func() { writing.Wait(); close(written) }()
	for {
		changes.apply()
		select {
		case applied <- struct{}{}:
			continue
		case <-written:
		}
		break
	}
	for i, s := range sinks {
		if !bytes.Equal(s.Bytes(), wants[i]) {
			t.Errorf("snapshot %d is not the state at its capture", i)
		}
		if s.parts < 3 {
			t.Errorf("snapshot %d was written in %d parts, want at least 3 for a meaningful test", i, s.parts)
		}
	}
	if bytes.Equal(wants[0], wants[1]) || bytes.Equal(wants[1], snapshotOf(t, m)) {
		t.Error("the entries changed nothing, which invalidates the test")
	}
}

// steppedSink blocks each write until another entry has been applied.
type steppedSink struct {
	sink
	applied chan struct{}
	parts   int
}

func (s *steppedSink) Write(p []byte) (int, error) {
	<-s.applied
	s.parts++
	return s.sink.Write(p)
}

// changes applies entries that modify semaphores and clients in every possible way: in place, by
// copying, by insertion and by removal. The entries also modify queues at both ends and in the middle.
type changes struct {
	tb    testing.TB
	m     *fsm.Machine
	round int
}

func (c *changes) apply() {
	c.round++
	var commands []fsm.Command
	for i := range 50 {
		i = (c.round*50 + i) * benchStep % manyHolds
		as := sema.Attempt{Client: benchClient(i)}
		name := benchName(i)
		owned := uint64(i + 1)
		switch i % 5 {
		case 0: // renew
			commands = append(commands, fsm.Command{Kind: fsm.Touch, Name: name, Token: owned, Attempt: as})
		case 1: // release, and acknowledge the acquire
			as.LowestOpen = 2
			commands = append(commands, fsm.Command{Kind: fsm.Release, Name: name, Token: owned, Attempt: as})
		case 2: // append an outcome to a shared slice
			as.Seq = uint64(c.round + 2)
			as.LowestOpen = 1
			commands = append(commands, fsm.Command{Kind: fsm.Acquire, Name: name, Owner: "again", Timeout: time.Hour, Attempt: as})
		case 3: // insert an outcome into the shared slice of one of ten clients
			as.Client = benchClient(i % 10)
			for _, seq := range []uint64{900, 500 - uint64(c.round%400)} {
				commands = append(commands, fsm.Command{Kind: fsm.Release, Name: name, Attempt: sema.Attempt{Client: as.Client, Seq: seq, LowestOpen: 1}})
			}
		case 4: // revoke, and acquire as a new client
			commands = append(commands, fsm.Command{Kind: fsm.ForceRelease, Name: name, Token: owned},
				fsm.Command{Kind: fsm.Acquire, Name: name, Owner: "next", Timeout: time.Hour,
					Attempt: sema.Attempt{Client: benchClient(manyHolds + c.round), Seq: uint64(i + 1), LowestOpen: uint64(i + 1)}})
		}
	}
	commands = append(commands, c.queueCommands()...)
	stamp := at(time.Duration(c.round) * time.Second)
	apply(c.tb, c.m, entryOf(c.tb, stamp, commands...))
}

// queueCommands hands some semaphores to their first waiters, removes some waiters from the middle of
// their queues, and adds others.
func (c *changes) queueCommands() (commands []fsm.Command) {
	for i := range 5 {
		name := queueName(c.round + i)
		commands = append(commands, fsm.Command{Kind: fsm.Release, Name: name, Token: c.m.Look(name).Token})
		for j := range 3 {
			middle := manyTickets/queueNames/2 + (c.round*3+j)%100
			leave := wait(name, middle*queueNames+(c.round+i)%queueNames)
			leave.Kind = fsm.Release
			commands = append(commands, leave, wait(name, manyTickets+(c.round*5+i)*3+j))
		}
	}
	return commands
}

// manyTickets are spread over queueNames queues.
const manyTickets, queueNames = 4_000, 20

func queueName(i int) string { return fmt.Sprintf("line/%02d", i%queueNames) }

// wait returns the acquire of the i-th waiting client.
func wait(name string, i int) fsm.Command {
	return fsm.Command{Kind: fsm.Acquire, Name: name, Owner: "waiter@host:1", Timeout: time.Hour, Wait: true,
		Attempt: sema.Attempt{Client: benchClient(manyHolds*10 + i), Seq: 1, LowestOpen: 1}}
}

// withQueues adds semaphores that are held and have waiters.
func withQueues(tb testing.TB, m *fsm.Machine) {
	for from := 0; from < manyTickets; from += 1000 {
		var commands []fsm.Command
		for i := range 1000 {
			commands = append(commands, wait(queueName(i), from+i))
		}
		apply(tb, m, entryOf(tb, fsm.Stamp{Term: 1}, commands...))
	}
}

// All kinds of reads run while entries are applied and snapshots are captured. Each read must see a
// consistent state, and never an older one than the previous read.
func TestConcurrentReadsAreConsistent(t *testing.T) {
	testutil.Slow(t)
	m, _ := withHolds(t, manyHolds)
	withQueues(t, m)
	changes := &changes{tb: t, m: m}
	done := make(chan struct{})
	var readers sync.WaitGroup
	for _, read := range []func(*fsm.Machine, *reading) error{readClock, readLook, readList, readDeadlines, readQueues, readTickets} {
		readers.Go(func() {
			for seen := (&reading{}); ; seen.times++ {
				if err := read(m, seen); err != nil {
					t.Error(err)
					return
				}
				select {
				case <-done:
					return
				default:
				}
			}
		})
	}
	for i := range testutil.Scale(40, 100) {
		changes.apply()
		if i%10 == 0 {
			capture(t, m)
		}
	}
	close(done)
	readers.Wait()
}

// reading is the state of one reader between reads.
type reading struct {
	times int
	clock fsm.Time
}

func readClock(m *fsm.Machine, before *reading) error {
	now := m.Clock()
	if now < before.clock {
		return fmt.Errorf("clock went from %v to %v", before.clock, now)
	}
	before.clock = now
	return nil
}

func readLook(m *fsm.Machine, before *reading) error {
	i := before.times % manyHolds
	view := m.Look(benchName(i))
	if view.Held && (view.Info.Token != view.Token || view.Info.Name != benchName(i) || view.Token < uint64(i+1)) {
		return fmt.Errorf("look at hold %d: %+v", i, view)
	}
	if d, exists := m.DeadlineOf(benchName(i), view.Token); exists && d.At < view.Deadline {
		return fmt.Errorf("the deadline of hold %d went from %v to %v", i, view.Deadline, d.At)
	}
	return nil
}

func readList(m *fsm.Machine, before *reading) error {
	after := benchName(before.times % manyHolds)
	infos := m.List("standing/", after, 100, 0).Infos
	if len(infos) > 0 && infos[0].Name <= after {
		return fmt.Errorf("%q was listed after %q", infos[0].Name, after)
	}
	if !slices.IsSortedFunc(infos, func(a, b sema.Info) int { return bytes.Compare([]byte(a.Name), []byte(b.Name)) }) {
		return fmt.Errorf("list out of order: %+v", infos)
	}
	return nil
}

func readDeadlines(m *fsm.Machine, before *reading) error {
	last := ""
	for next, more := "", true; more; more = next != "" {
		var disorder error
		next = m.Deadlines(next, 512, func(d fsm.Deadline) {
			if d.Name <= last || d.Token == 0 || d.At == 0 {
				disorder = fmt.Errorf("%+v after %q", d, last)
			}
			last = d.Name
		})
		if disorder != nil {
			return disorder
		}
	}
	return nil
}

// readQueues checks that a queue is in ticket order and that each view of it is consistent.
func readQueues(m *fsm.Machine, before *reading) error {
	name := queueName(before.times)
	var last fsm.Place
	var disorder error
	m.Line(name, fsm.Place{}, 1000, func(p fsm.Place) {
		if p.Name != name || p.Number <= last.Number || p.Position != last.Position+1 {
			disorder = fmt.Errorf("%+v after %+v", p, last)
		}
		last = p
	})
	info, queue, held := m.Show(name, 1000)
	wrongPosition := len(queue) > 0 && queue[0].Position != 1
	if held && (info.Waiting != len(queue) || info.Token == 0 || wrongPosition) {
		disorder = fmt.Errorf("%+v with %d waiters", info, len(queue))
	}
	page := m.List("line/", "", 4*manyTickets, manyTickets)
	for _, info := range page.Infos {
		if info.Waiting != len(page.Lines[info.Name]) {
			disorder = fmt.Errorf("%+v listed with %d waiters", info, len(page.Lines[info.Name]))
		}
	}
	return disorder
}

func readTickets(m *fsm.Machine, _ *reading) error {
	last := uint64(0)
	for next, more := uint64(0), true; more; more = next != 0 {
		var disorder error
		next = m.Tickets(next, 512, func(p fsm.Place) {
			if p.Number <= last || p.Name == "" || p.Attempt.Seq != 1 {
				disorder = fmt.Errorf("%+v after ticket %d", p, last)
			}
			last = p.Number
		})
		if disorder != nil {
			return disorder
		}
	}
	return nil
}
