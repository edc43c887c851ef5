package fsm_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
)

// Every sequence of four requests with these options is granted up to the first that exceeds the smallest limit.
// All later ones wait, even if they would fit.
func TestPermitsAreGrantedInOrderUpToSmallestLimit(t *testing.T) {
	options := []sema.Terms{{Permits: 2}, {Permits: 3}, {Permits: 3, Weight: 2}, {Permits: 5}}
	for sequence := range 4 * 4 * 4 * 4 {
		m := fsm.New()
		weight := 0
		limit := 5
		for i := range 4 {
			terms := options[sequence>>(2*i)%4]
			weight += max(1, terms.Weight)
			limit = min(limit, terms.Permits)
			r := apply(t, m, entryOf(t, at(0), withTerms(terms, "a", i+1, true)))[0]
			if granted := r.Info.Status == sema.Acquired; r.Err != nil || granted != (weight <= limit) {
				t.Fatalf("sequence %d, request %d: got %v, %v with a total weight of %d and a limit of %d",
					sequence, i, r.Info.Status, r.Err, weight, limit)
			}
		}
	}
}

// One entry grants to a bounded number of readers, and later entries continue, even after a restore. No
// new request overtakes the deferred readers.
func TestReadersAreGrantedOverSeveralEntries(t *testing.T) {
	const readers = 2*fsm.MaxEffects + 100
	m := fsm.New()
	writer := apply(t, m, entryOf(t, at(0), acquire("a", 1, 1)))[0].Info
	fill(t, m, readers, func(i int) fsm.Command { return withTerms(sema.Terms{Shared: true}, "a", i, true) })
	next := entryOf(t, at(time.Second), fsm.Command{Kind: fsm.Release, Name: "a", Token: writer.Token})
	granted := 0
	for entries := 1; ; entries++ {
		r := apply(t, m, next)[0]
		admitted := 0
		for _, e := range append(slices.Clone(r.More.All()), fsm.Effect{Granted: r.Granted}) {
			if e.Granted != nil {
				admitted++
			}
		}
		if admitted > fsm.MaxEffects+1 {
			t.Fatalf("entry %d granted %d holds, want at most MaxEffects+1", entries, admitted)
		}
		if granted += admitted; !m.Unserved() {
			break
		}
		if late := apply(t, m, entryOf(t, at(time.Second), withTerms(sema.Terms{Shared: true}, "a", readers+entries, false))); late[0].Info.Status != sema.OwnedBySomeoneElse {
			t.Fatalf("a new request overtook the queue: %+v", late[0])
		} else {
			for _, e := range late[0].More.All() {
				if e.Granted != nil {
					granted++
				}
			}
		}
		m = restore(t, snapshotOf(t, m))
		next = entryOf(t, at(time.Second), fsm.Command{Kind: fsm.Query, Name: "b"})
	}
	if granted != readers {
		t.Errorf("%d readers were granted, want %d", granted, readers)
	}
	if info := m.Counts(); info.Tickets != 0 {
		t.Errorf("got %+v, want no tickets", info)
	}
}

// Lock options that could never be granted cannot be written to the log.
func TestAppendBatchRejectsInvalidTerms(t *testing.T) {
	for _, terms := range []sema.Terms{{Permits: -1}, {Permits: sema.MaxPermits + 1}, {Weight: 2}, {Permits: 3, Weight: 4}, {Shared: true, Permits: 2},
		{Shared: true, Weight: sema.MaxPermits + 1}, {AtLeast: -1}, {AtLeast: sema.MaxTimeout + 1}} {
		_, err := fsm.AppendBatch(nil, fsm.Batch{Commands: []fsm.Command{withTerms(terms, "a", 1, false)}})
		if !errors.Is(err, sema.ErrInvalid) {
			t.Errorf("%+v: %v", terms, err)
		}
	}
}

// Queued readers count toward the cluster's quota of holds, because one writer's release admits them
// all.
func TestQueuedReadersCountTowardClusterQuota(t *testing.T) {
	m := fsm.New()
	limited := func(terms *sema.Terms, name string, client int) fsm.Result {
		c := withTerms(sema.Terms{}, name, client, true)
		c.Terms = terms
		c.Account = &fsm.Account{Identity: "x", AllHolds: 5}
		return apply(t, m, entryOf(t, at(0), c))[0]
	}
	limited(nil, "a", 0)
	for i := range 4 {
		if r := limited(&sema.Terms{Shared: true}, "a", 1+i); r.Ticket == 0 {
			t.Fatalf("%+v", r)
		}
	}
	for name, terms := range map[string]*sema.Terms{"a": {Shared: true}, "b": nil} {
		if r := limited(terms, name, 10); !errors.Is(r.Err, sema.ErrLimit) {
			t.Errorf("acquire of %s over the quota: got %+v, want ErrLimit", name, r)
		}
	}
	if r := limited(nil, "a", 11); r.Ticket == 0 {
		t.Errorf("a queued writer must not count as a hold: got %+v, want a ticket", r)
	}
	apply(t, m, entryOf(t, at(0), fsm.Command{Kind: fsm.ForceRelease, Name: "a", Token: 1}))
	if total := m.Total(); total.Holds != 4 {
		t.Errorf("%+v", total)
	}
}

// One snapshot record can contain several holders of the same identity, and each must count.
func TestRestoreCountsAccountsOfGroups(t *testing.T) {
	m := fsm.New()
	fill(t, m, 100, func(i int) fsm.Command {
		c := withTerms(sema.Terms{Shared: true}, "a", i, false)
		c.Account = &fsm.Account{Identity: fmt.Sprint(i % 3)}
		return c
	})
	restored := restore(t, snapshotOf(t, m))
	for _, identity := range []string{"0", "1", "2"} {
		if got, want := restored.Usage(identity), m.Usage(identity); got != want {
			t.Errorf("%s has %+v, want %+v", identity, got, want)
		}
	}
}

// The holds that block the first waiter can change after the leader proposes their expiry. The state
// machine then reclaims fewer of them, or none.
func TestExpireForQueueRechecksBlockers(t *testing.T) {
	type step struct {
		at      time.Duration
		command fsm.Command
	}
	expire := fsm.Command{Kind: fsm.Expire, Name: "a", Token: 1, Deadline: fsm.Time(time.Minute), Wait: true}
	for name, test := range map[string]struct {
		steps []step
		want  int // remaining holds
	}{
		"both holds block the waiter":           {nil, 1},
		"the other hold was renewed":            {[]step{{time.Second, fsm.Command{Kind: fsm.Touch, Name: "a", Token: 2}}}, 2},
		"the named hold was renewed":            {[]step{{time.Second, fsm.Command{Kind: fsm.Touch, Name: "a", Token: 1}}}, 2},
		"the named hold was released":           {[]step{{time.Second, fsm.Command{Kind: fsm.Release, Name: "a", Token: 1}}}, 1},
		"the waiter left":                       {[]step{{time.Second, fsm.Command{Kind: fsm.Release, Name: "a", Attempt: sema.Attempt{Client: benchClient(3), Seq: 1}}}}, 2},
		"the new first waiter needs one permit": {[]step{{time.Second, withTerms(sema.Terms{Permits: 2}, "a", 4, true)}, {time.Second, fsm.Command{Kind: fsm.Release, Name: "a", Attempt: sema.Attempt{Client: benchClient(3), Seq: 1}}}}, 2},
	} {
		t.Run(name, func(t *testing.T) {
			m := fsm.New()
			apply(t, m, entryOf(t, at(0), withTerms(sema.Terms{Shared: true}, "a", 1, false), withTerms(sema.Terms{Shared: true}, "a", 2, false), withTerms(sema.Terms{}, "a", 3, true)))
			for _, s := range test.steps {
				apply(t, m, entryOf(t, at(s.at), s.command))
			}
			apply(t, m, entryOf(t, at(time.Minute), expire))
			if got := m.Counts().Holds; got != test.want {
				t.Errorf("got %d holds, want %d", got, test.want)
			}
		})
	}
}

// An entry can defer work to later entries. A machine that is restored in between must continue exactly
// like one that was not.
func TestDeferredGrantsSurviveRestore(t *testing.T) {
	expensive(t)
	seed := uint64(time.Now().UnixNano())
	random := rand.New(rand.NewPCG(seed, 0))
	unserved := 0
	for effects := range 5 {
		m := fsm.NewWithEffects(effects)
		clock := time.Duration(0)
		tokens := uint64(1)
		for client := range 100 {
			clock += time.Duration(random.IntN(4)) * 7 * time.Second
			var commands []fsm.Command
			for range 1 + random.IntN(3) {
				name := string(rune('a' + random.IntN(2)))
				c := withTerms(*someTerms[random.IntN(len(someTerms))], name, client*3+len(commands), random.IntN(4) > 0)
				switch random.IntN(6) {
				case 0:
					c = fsm.Command{Kind: fsm.Release, Name: name, Token: 1 + random.Uint64N(tokens)}
				case 1:
					c = fsm.Command{Kind: fsm.ForceRelease, Name: name, Token: 1 + random.Uint64N(tokens)}
				case 2:
					c = fsm.Command{Kind: fsm.Release, Name: name, Attempt: sema.Attempt{Client: benchClient(random.IntN(client*3 + 1)), Seq: 1}}
				case 3:
					if first, _ := m.InTheWay(name, fsm.Time(clock)); first.Token != 0 {
						c = fsm.Command{Kind: fsm.Expire, Name: name, Token: first.Token, Deadline: first.At, Wait: true}
					}
				}
				commands = append(commands, c)
			}
			restored := fsm.NewWithEffects(effects)
			if err := restored.Restore(io.NopCloser(bytes.NewReader(snapshotOf(t, m)))); err != nil {
				t.Fatalf("seed %d: %v", seed, err)
			}
			if m.Unserved() != restored.Unserved() {
				t.Fatalf("seed %d: Unserved = %v, but %v after a restore", seed, m.Unserved(), restored.Unserved())
			}
			if m.Unserved() {
				unserved++
			}
			entry := entryOf(t, at(clock), commands...)
			want := apply(t, m, entry)
			got := apply(t, restored, entry)
			if !reflect.DeepEqual(got, want) || !bytes.Equal(snapshotOf(t, m), snapshotOf(t, restored)) || m.Bytes() != restored.Bytes() || m.Bytes() != m.Recount() {
				t.Fatalf("seed %d: after %+v\nthe restored machine returns %+v\nwant %+v", seed, commands, got, want)
			}
			tokens = m.Facts().LastToken + 1
		}
	}
	t.Logf("%d entries deferred grants", unserved)
}

// It is too late to reject waiters when they are granted, so their holds must not use more memory than
// their tickets reserved.
func TestTicketsReserveMemoryForHolds(t *testing.T) {
	for name, terms := range map[string]sema.Terms{
		"readers": {Shared: true}, "four at a time": {Permits: 4}, "maximum weight": {Permits: sema.MaxPermits, Weight: sema.MaxPermits}, "minimum hold time": {AtLeast: time.Hour},
	} {
		for _, each := range []int{1, 4, 101, 300} {
			m := fsm.New()
			locked := acquire("a", 0, 0)
			apply(t, m, entryOf(t, at(0), locked))
			fill(t, m, each, func(i int) fsm.Command { return withTerms(terms, "a", i, true) })
			before := m.Bytes()
			apply(t, m, entryOf(t, at(0), fsm.Command{Kind: fsm.ForceRelease, Name: "a", Token: 1}))
			for m.Unserved() {
				apply(t, m, entryOf(t, at(0), fsm.Command{Kind: fsm.Query}))
			}
			if after := m.Bytes(); after > before {
				t.Errorf("%d waiters (%s) use %d bytes in the queue, but %d after the grant", each, name, before, after)
			}
		}
	}
}

// A restored cluster can keep all holds with lock options, some of them, or none.
func TestSucceedAndDropWithGroups(t *testing.T) {
	full := func() *fsm.Machine {
		m := fsm.New()
		apply(t, m, entryOf(t, at(0), acquire("lock", 1, 1)))
		fill(t, m, 300, func(i int) fsm.Command { return withTerms(sema.Terms{Shared: true}, "jobs/readers", i, i > 200) })
		apply(t, m, entryOf(t, at(0), withTerms(sema.Terms{AtLeast: time.Hour}, "jobs/report", 1000, false), withTerms(sema.Terms{}, "jobs/readers", 1001, true)))
		apply(t, m, entryOf(t, at(0), fsm.Command{Kind: fsm.Release, Name: "jobs/report", Token: m.Look("jobs/report").Info.Token}))
		return m
	}
	for name, test := range map[string]struct {
		change func(m *fsm.Machine) error
		want   fsm.Counts
	}{
		"all":             {func(m *fsm.Machine) error { return m.Succeed(fsm.Succession{Generation: 1}) }, fsm.Counts{Holds: 302, Finished: 1, Names: 3, Tickets: 1}},
		"none":            {func(m *fsm.Machine) error { return m.Succeed(fsm.Succession{Generation: 1, DropHolds: true}) }, fsm.Counts{}},
		"without readers": {func(m *fsm.Machine) error { m.Drop("jobs/rea"); return nil }, fsm.Counts{Holds: 2, Finished: 1, Names: 2}},
		"without jobs":    {func(m *fsm.Machine) error { m.Drop("jobs/"); return nil }, fsm.Counts{Holds: 1, Names: 1}},
	} {
		m := full()
		if err := test.change(m); err != nil {
			t.Fatal(err)
		}
		for _, m := range []*fsm.Machine{m, restore(t, snapshotOf(t, m))} {
			if err := m.Examine(); err != nil {
				t.Error(err)
			}
			if got := m.Counts(); got != test.want || m.Bytes() != m.Recount() || m.Facts().Holds != test.want.Holds {
				t.Errorf("%s: %+v, want %+v; %d bytes, want %d from a recount", name, got, test.want, m.Bytes(), m.Recount())
			}
		}
	}
}

// A released hold is not returned to a retry, even after the client's record was discarded.
func TestRetryOfFinishedHoldIsRejected(t *testing.T) {
	m := fsm.New()
	c := withTerms(sema.Terms{AtLeast: 24 * time.Hour}, "a", 1, false)
	apply(t, m, entryOf(t, at(0), c, fsm.Command{Kind: fsm.Release, Name: "a", Token: 1}))
	for _, clock := range []time.Duration{0, 3 * fsm.ClientRetention} {
		if r := apply(t, m, entryOf(t, at(clock), c))[0]; !errors.Is(r.Err, sema.ErrAttemptFinished) {
			t.Errorf("retry after %v: got %+v, want ErrAttemptFinished", clock, r)
		}
	}
}

// An acquire that its entry can neither grant nor reject returns ReleasedInTheMeanTime.
func TestUndecidedGroupAcquireIsRetried(t *testing.T) {
	noHold := withTerms(sema.Terms{Shared: true}, "a", 2, false)
	noHold.Token = fsm.NoHold
	reclaim := withTerms(sema.Terms{}, "a", 2, false)
	reclaim.Token = 1
	reclaim.Deadline = fsm.Time(time.Minute)
	for name, c := range map[string]fsm.Command{"NoHold": noHold, "no budget to reclaim": reclaim} {
		m := fsm.NewWithEffects(0)
		apply(t, m, entryOf(t, at(0), withTerms(sema.Terms{Shared: true}, "a", 1, false)))
		r := apply(t, m, entryOf(t, at(time.Minute), c))[0]
		if holds := m.Counts().Holds; r.Info.Status != sema.ReleasedInTheMeanTime || holds != 1 {
			t.Errorf("%s: got %v with %d holds, want ReleasedInTheMeanTime with 1", name, r.Info.Status, holds)
		}
	}
}

// The order in which grants were deferred is not part of a snapshot, so it must not affect the
// order in which they continue.
func TestDeferredGrantsContinueWithOldestTicket(t *testing.T) {
	m := fsm.NewWithEffects(1)
	apply(t, m, entryOf(t, at(0), acquire("a", 1, 1), acquire("b", 1, 2)))
	fill(t, m, 6, func(i int) fsm.Command { return withTerms(sema.Terms{Shared: true}, "aaabbb"[i:i+1], i, true) })
	apply(t, m, entryOf(t, at(0),
		fsm.Command{Kind: fsm.Release, Name: "b", Token: 2}, fsm.Command{Kind: fsm.Release, Name: "a", Token: 1}))

	var got []string
	for m.Unserved() {
		for _, e := range apply(t, m, entryOf(t, at(0), fsm.Command{Kind: fsm.Query}))[0].More.All() {
			got = append(got, e.Granted.Info.Name)
		}
	}
	if want := []string{"a", "a", "b"}; !slices.Equal(got, want) {
		t.Errorf("deferred grants went to %q, want %q", got, want)
	}
}
