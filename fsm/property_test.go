package fsm_test

import (
	"bytes"
	"errors"
	"io"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"pgregory.net/rapid"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/testutil"
)

// Random entries are applied to three machines and to the model. All results and snapshots must be
// equal, although the machines differ: the first keeps fewer idle semaphores, the second uses ApplyOwn,
// and the third uses Follow and is sometimes restored from a snapshot of the first. A failure prints
// how to reproduce it.
func TestReplicasMatchModel(t *testing.T) {
	testutil.SkipRace(t)
	rapid.Check(t, func(t *rapid.T) {
		r := &replicas{
			machines: [3]*fsm.Machine{fsm.NewWithIdle(2), fsm.New(), fsm.New()},
			model:    newModel(), term: 1, wall: startTime, granted: map[uint64]bool{}, queues: queues{},
		}
		t.Repeat(map[string]func(*rapid.T){
			"entry":        r.entry,
			"grow queue":   r.growQueue,
			"shrink queue": r.shrinkQueue,
			"share":        r.share,
			"share again":  r.share, // twice as often
			"use clock":    r.useClock,
			"capture":      r.capture,
			"restore":      r.restore,
			"damage":       r.damage,
			"":             r.check,
		})
		r.restore(t)
	})
}

// replicas are three machines that apply the same entries.
type replicas struct {
	machines [3]*fsm.Machine
	model    *model
	term     uint64
	wall     time.Time
	granted  map[uint64]bool
	queues   queues
	attempts uint64 // the last sequence number used by [replicas.share]
	// captured is an unwritten capture of the first machine, and want is its expected content.
	captured raft.FSMSnapshot
	want     []byte
	results  []fsm.Result // the second machine's reused result buffer
}

func (r *replicas) entry(t *rapid.T) {
	batch := fsm.Batch{Stamp: r.stamp(t)}
	for range rapid.IntRange(0, 5).Draw(t, "commands") {
		batch.Commands = append(batch.Commands, r.command(t))
	}
	r.apply(t, batch)
}

// apply applies an entry to all machines and compares their results.
func (r *replicas) apply(t *rapid.T, batch fsm.Batch) {
	entryTerm := batch.Term
	if rapid.IntRange(0, 9).Draw(t, "deposed") == 0 {
		r.term++
		entryTerm = r.term
	}
	data, err := fsm.AppendBatch(nil, batch)
	if err != nil {
		t.Fatal(err)
	}
	want := r.model.apply(entryTerm, batch)
	entry := &raft.Log{Term: entryTerm, Data: data}
	if err := r.machines[2].Follow(entry); err != nil {
		t.Fatal(err)
	}
	for i, m := range r.machines[:2] {
		applyEntry := m.Apply
		if i == 1 {
			applyEntry = func(entry *raft.Log) any { return m.ApplyOwn(entry, batch, r.results) }
		}
		got, ok := applyEntry(entry).([]fsm.Result)
		if i == 1 {
			r.results = got
		}
		if !ok || len(got) != len(want) {
			t.Fatalf("machine %d: %d results, want %d; %v", i, len(got), len(want), m.Err())
		}
		for j := range got {
			if errors.Is(got[j].Err, sema.ErrInvalid) {
				got[j].Err = sema.ErrInvalid // the model has no error texts
			}
			if !reflect.DeepEqual(got[j], want[j]) {
				t.Fatalf("machine %d, command %+v\ngot  %+v\nwant %+v", i, batch.Commands[j], got[j], want[j])
			}
		}
	}
	for i, c := range batch.Commands {
		r.follow(t, c, want[i])
	}
}

// follow checks a command's result and all grants that came with it.
func (r *replicas) follow(t *rapid.T, c fsm.Command, result fsm.Result) {
	var grants []*fsm.Grant
	for _, e := range append(slices.Clone(result.More.All()), fsm.Effect{Granted: result.Granted}) {
		if e.Granted != nil {
			grants = append(grants, e.Granted)
		}
	}
	slices.SortFunc(grants, func(a, b *fsm.Grant) int { return int(a.Info.Token) - int(b.Info.Token) })
	// Elapsed holds are removed before the command runs, so the command's own ticket may have been
	// granted first.
	mine := slices.ContainsFunc(grants, func(g *fsm.Grant) bool {
		return g.Attempt.Client == c.Attempt.Client && g.Attempt.Seq == c.Attempt.Seq
	})
	result.Granted = nil
	if !mine {
		r.queues.follow(t, c, result)
	}
	for _, g := range grants {
		r.checkTokenRises(t, g.Info.Token)
		r.queues.granted(t, c, g)
	}
	if mine {
		r.queues.follow(t, c, result)
	}
	if result.New {
		r.queues.notOvertaken(t, c)
		r.checkTokenRises(t, result.Info.Token)
	}
}

// checkTokenRises checks that a new token is higher than all others.
func (r *replicas) checkTokenRises(t *rapid.T, token uint64) {
	for other := range r.granted {
		if token <= other {
			t.Fatalf("token %d was granted after %d", token, other)
		}
	}
	r.granted[token] = true
}

// stamp draws the next stamp. The clock stays, advances to or just before a deadline, jumps by hours,
// or goes back. The wall clock roughly follows it.
func (r *replicas) stamp(t *rapid.T) fsm.Stamp {
	step := rapid.SampledFrom([]time.Duration{0, 0, 1, 300 * time.Millisecond, 5 * time.Second, 10 * time.Second,
		25 * time.Minute, fsm.ClientRetention, 3 * fsm.ClientRetention, -1, -time.Hour}).Draw(t, "step")
	if h := r.model.someHold(t, r.name(t)); h != nil && h.deadline > r.model.clock && rapid.Bool().Draw(t, "to deadline") {
		step = h.deadline - r.model.clock - rapid.SampledFrom([]time.Duration{0, 0, 1}).Draw(t, "short of it")
	}
	clock := max(0, r.model.clock+step)
	r.wall = r.wall.Add(step + rapid.SampledFrom([]time.Duration{0, 0, 0, 60 * time.Millisecond, -100 * time.Millisecond,
		101 * time.Millisecond, time.Hour, -time.Hour}).Draw(t, "drift"))
	return fsm.Stamp{Term: r.term, Clock: fsm.Time(clock), Wall: r.wall.UnixNano()}
}

func (r *replicas) name(t *rapid.T) string {
	return rapid.SampledFrom([]string{"a", "b", "ba"}).Draw(t, "name")
}

// command draws a command, usually for an existing hold.
func (r *replicas) command(t *rapid.T) fsm.Command {
	c := fsm.Command{
		Kind:    rapid.SampledFrom([]fsm.Kind{fsm.Acquire, fsm.Acquire, fsm.Acquire, fsm.Touch, fsm.Release, fsm.Expire, fsm.ForceRelease, fsm.Query, fsm.Cancel}).Draw(t, "kind"),
		Name:    r.name(t),
		Attempt: r.attempt(t),
	}
	if r.drawTicketCommand(t, &c) {
		return c
	}
	if c.Kind == fsm.Acquire {
		c.Wait = rapid.Bool().Draw(t, "wait")
		c.Owner = rapid.SampledFrom([]string{"x", "x", "y", ""}).Draw(t, "owner")
		c.Terms = r.terms(t)
		c.Timeout = rapid.SampledFrom([]time.Duration{10 * time.Second, 10 * time.Second, sema.MaxTimeout, sema.MinTimeout - 1}).Draw(t, "timeout")
	}
	if c.Kind == fsm.Acquire && rapid.Bool().Draw(t, "plain") {
		return c
	}
	if h := r.model.someHold(t, c.Name); h != nil && c.Kind == fsm.Cancel && rapid.Bool().Draw(t, "as the holder") {
		c.Attempt.Client = h.attempt.Client
		c.Attempt.Seq = h.attempt.Seq
	}
	c.Token = rapid.Uint64Range(0, r.model.token+1).Draw(t, "token")
	c.Deadline = fsm.Time(r.model.clock)
	if h := r.model.someHold(t, c.Name); h != nil && rapid.IntRange(0, 3).Draw(t, "exact hold") > 0 {
		c.Token = h.token
		c.Deadline = fsm.Time(h.deadline) + rapid.SampledFrom([]fsm.Time{0, 0, 0, 1}).Draw(t, "off by")
		return c
	}
	if c.Kind == fsm.Release && rapid.Bool().Draw(t, "by attempt") {
		c.Token = 0
	}
	return c
}

// attempt draws an attempt of one of a few clients, close to its lowest open attempt or to the
// limit above that.
func (r *replicas) attempt(t *rapid.T) sema.Attempt {
	a := sema.Attempt{Client: clientID(rapid.SampledFrom([]byte{0, 1, 1, 2, 2, 3}).Draw(t, "client"))}
	if c := r.model.clients[a.Client]; c != nil {
		a.LowestOpen = c.lowest
	}
	above := rapid.SampledFrom([]uint64{0, 1, 1, 2, 2, 3, 4, sema.MaxOpenAttempts - 1, sema.MaxOpenAttempts}).Draw(t, "above lowest")
	a.Seq = a.LowestOpen + above
	switch rapid.IntRange(0, 9).Draw(t, "lowest open") {
	case 0:
		a.LowestOpen = a.Seq
	case 1:
		a.LowestOpen++
	case 2:
		a.LowestOpen -= min(a.LowestOpen, 2)
		a.Seq -= min(a.Seq, 2)
	}
	return a
}

// capture captures the first machine. The snapshot is written later.
func (r *replicas) capture(t *rapid.T) {
	r.written(t)
	r.want = r.snapshot(t, 0)
	var err error
	if r.captured, err = r.machines[0].Snapshot(); err != nil {
		t.Fatal(err)
	}
}

// written writes the pending capture and checks that later entries did not change it.
func (r *replicas) written(t *rapid.T) {
	if r.captured == nil {
		return
	}
	var s sink
	if err := r.captured.Persist(&s); err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(s.Bytes(), r.want) {
		t.Fatalf("a snapshot changed after it was captured\ngot  %x\nwant %x", s.Bytes(), r.want)
	}
	r.captured = nil
}

func (r *replicas) snapshot(t *rapid.T, i int) []byte {
	captured, err := r.machines[i].Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	var s sink
	if err := captured.Persist(&s); err != nil {
		t.Fatal(err)
	}
	return s.Bytes()
}

// restore compares the snapshots of all machines, and restores the third machine from the snapshot of
// the first.
func (r *replicas) restore(t *rapid.T) {
	r.written(t)
	want := r.snapshot(t, 0)
	same := func(i int) {
		if got := r.snapshot(t, i); !bytes.Equal(got, want) {
			t.Fatalf("snapshot of machine %d\ngot  %x\nwant %x", i, got, want)
		}
	}
	same(1)
	same(2)
	r.machines[2] = fsm.New()
	if err := r.machines[2].Restore(io.NopCloser(bytes.NewReader(want))); err != nil {
		t.Fatal(err)
	}
	same(2)
}

// damage tries to restore a corrupt snapshot, which must change nothing.
func (r *replicas) damage(t *rapid.T) {
	snapshot := r.snapshot(t, 0)
	damaged := bytes.Clone(snapshot)
	damaged[rapid.IntRange(0, len(damaged)-1).Draw(t, "at")] ^= byte(rapid.IntRange(1, 255).Draw(t, "flip"))
	if err := r.machines[0].Restore(io.NopCloser(bytes.NewReader(damaged))); !errors.Is(err, fsm.ErrMalformed) {
		t.Fatalf("damaged snapshot: %v", err)
	}
	if !bytes.Equal(r.snapshot(t, 0), snapshot) {
		t.Fatal("a damaged snapshot changed the machine")
	}
}

// check compares all reads with the model. Among other things, this shows that a semaphore never has
// conflicting holders.
func (r *replicas) check(t *rapid.T) {
	for i, m := range r.machines {
		if m.Clock() != fsm.Time(r.model.clock) {
			t.Fatalf("machine %d: clock %v, want %v", i, m.Clock(), r.model.clock)
		}
		if got, want := m.Bytes(), m.Recount(); got != want || got != r.machines[0].Bytes() {
			t.Fatalf("machine %d: %d bytes, want %d from a recount; the first has %d", i, got, want, r.machines[0].Bytes())
		}
		want := r.model.list("b", "")
		if got := m.List("b", "", 1000, 1000); got.More || !reflect.DeepEqual(got.Infos, want) {
			t.Fatalf("machine %d: list\ngot  %+v\nwant %+v", i, got, want)
		}
		var deadlines, holds int
		for _, held := range r.model.holds {
			holds += len(held)
		}
		m.Deadlines("", 1000, func(d fsm.Deadline) {
			deadlines++
			h := r.model.find(d.Name, func(h *modelHold) bool { return h.token == d.Token })
			if h == nil || time.Duration(d.At) != h.deadline || d.Finished != h.finished || d.Waiting != (len(r.model.queues[d.Name]) > 0) {
				t.Fatalf("machine %d: got %+v, want %+v with the queue %+v", i, d, h, r.model.queues[d.Name])
			}
		})
		if deadlines != holds {
			t.Fatalf("machine %d: %d holds, want %d", i, deadlines, holds)
		}
		for name := range r.model.holds {
			r.checkLook(t, m, name)
		}
		r.checkQueues(t, m)
	}
}

// checkLook compares what a leader sees before it proposes an acquire with what the log would decide.
func (r *replicas) checkLook(t *rapid.T, m *fsm.Machine, name string) {
	for _, terms := range append([]*sema.Terms{nil}, someTerms...) {
		c := fsm.Command{Name: name, Terms: terms}
		now := r.model.clock
		view := m.LookAs(name, terms, fsm.Time(now))
		existing := slices.DeleteFunc(slices.Clone(r.model.holds[name]), func(h *modelHold) bool { return h.finished && h.deadline <= now })
		free := len(r.model.queues[name]) == 0 && r.model.fits(termsOf(terms), existing)
		if view.Held == free {
			t.Fatalf("LookAs(%q, %+v) = %+v; free: %v", name, terms, view, free)
		}
		if free || len(existing) < len(r.model.holds[name]) {
			continue
		}
		out := r.model.blockers(c)
		wrongToken := len(out) > 0 && view.Token != out[0].token
		if len(out) > 0 != (time.Duration(view.Deadline) <= now) || wrongToken {
			t.Fatalf("LookAs(%q, %+v) = %+v; want blockers %+v", name, terms, view, out)
		}
	}
}
