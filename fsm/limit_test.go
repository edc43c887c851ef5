package fsm_test

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/fsm/internal/logv1"
)

// acquireAll makes the same request for each owner, whose names are single letters.
func (c *checker) acquireAll(owners, list string) {
	c.t.Helper()
	for _, owner := range owners {
		c.acquire(string(owner), list)
	}
}

func TestLimitBindsQueuedWaitersAndEndsNoHold(t *testing.T) {
	c := newChecker(t, fsm.MaxEffects)
	c.acquireAll("ABCDEFG", "a/3")
	want := sema.LimitChange{Holding: 3, Waiting: 4, PermitLimit: 3}
	if got := *c.run(setLimit("a", 2)).Limit; got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	c.on(fsm.Release, "A", "a")
	c.expect("a: B C < D E F G")
	c.on(fsm.Release, "B", "a")
	c.expect("a: C D < E F G")
	c.run(setLimit("a", 0))
	if r := c.on(fsm.Touch, "C", "a"); r.Err != nil || r.Info.Limit() != nil {
		t.Errorf("renewal during a pause: got %+v, want a success that reveals no limit", r)
	}
	c.on(fsm.Release, "C", "a")
	c.on(fsm.Release, "D", "a")
	c.expect("a: < E F G")
	c.run(setLimit("a", 1))
	c.expect("a: E < F G")
	r := c.run(clearLimit("a"))
	c.expect("a: E F G")
	if previous := r.Limit.Previous; *previous != (sema.Limit{Name: "a", Permits: 1, Owner: "operator", Since: startTime}) {
		t.Errorf("the previous limit is %+v", previous)
	}
}

func TestLimitNeverRaisesStatedPermits(t *testing.T) {
	c := newChecker(t, fsm.MaxEffects)
	c.run(setLimit("a", 100))
	c.run(setLimit("b", 100))
	c.acquireAll("AB", "a")
	c.acquireAll("CDE", "b/2")
	c.expect("a: A < B; b: C D < E")
	if slots := c.state["b"].Holders[0].Slots(); !slices.Equal(slots, []int{0}) {
		t.Errorf("the first holder has the slots %v, want 0", slots)
	}
}

func TestLimitCountsWeightsAndReaders(t *testing.T) {
	c := newChecker(t, fsm.MaxEffects)
	c.run(setLimit("a", 2))
	c.acquireAll("ABC", "a/shared")
	c.acquire("H", "a/8*3")
	c.acquire("L", "a/8")
	c.expect("a: A B < C H L")
	c.on(fsm.Release, "A", "a")
	c.on(fsm.Release, "B", "a")
	c.expect("a: C < H L")
	c.on(fsm.Release, "C", "a")
	c.expect("a: H < L") // it is heavier than the limit, and runs alone
}

func TestLimitCountsFinishedHolds(t *testing.T) {
	c := newChecker(t, fsm.MaxEffects)
	c.run(setLimit("a", 1))
	c.acquire("A", "a/5", holdTimes(3*time.Second, 0))
	c.on(fsm.Release, "A", "a")
	c.acquire("B", "a/5")
	c.expect("a: A < B")
	c.now = 3 * time.Second
	c.run(fsm.Command{Kind: fsm.Query, Name: "a"})
	c.expect("a: B")
}

func TestExpiredHoldersAreReclaimedUnderLimit(t *testing.T) {
	c := newChecker(t, fsm.MaxEffects)
	c.acquireAll("AB", "a/8")
	c.run(setLimit("a", 0))
	c.acquire("W", "a/8")
	c.now = lockTTL
	if first, _ := c.m.InTheWay("a", fsm.Time(c.now)); first.Token != 0 {
		t.Errorf("token %d would be reclaimed for a waiter that the pause still blocks", first.Token)
	}
	c.run(setLimit("a", 2))
	first, _ := c.m.InTheWay("a", fsm.Time(c.now))
	c.run(fsm.Command{Kind: fsm.Expire, Name: "a", Token: first.Token, Deadline: first.At, Wait: true})
	c.expect("a: B W")
}

func TestRaisingLimitGrantsWithinBudget(t *testing.T) {
	c := newChecker(t, 1)
	c.run(setLimit("a", 0))
	c.acquireAll("ABCDEFGHIJ", "a/shared")
	if r := c.run(clearLimit("a")); r.Limit.Holding == 0 || r.Limit.Waiting == 0 || !c.m.Unserved() {
		t.Fatalf("got %+v, want some grants, and the others deferred", r.Limit)
	}
	c.settle()
	c.expect("a: A B C D E F G H I J")
}

func TestMultiLockRechecksReservedNamesAgainstLimits(t *testing.T) {
	c := newChecker(t, fsm.MaxEffects)
	c.acquire("A", "b/4")
	c.acquire("B", "c")
	c.acquire("M", "a b/4 c")
	c.run(setLimit("b", 1))
	c.on(fsm.Release, "B", "c")
	c.expect("a: (M); b: A < M")
	c.run(setLimit("b", 0))
	c.on(fsm.Release, "A", "b")
	c.expect("a: (M); b: < M")
	c.run(clearLimit("b"))
	c.expect("a: M; b: M; c: M")
}

func TestPausedNameAppearsReserved(t *testing.T) {
	c := newChecker(t, fsm.MaxEffects)
	c.run(setLimit("a", 0))
	limit := sema.Limit{Name: "a", Owner: "operator", Since: startTime}
	want := sema.Info{Status: sema.OwnedBySomeoneElse, Name: "a", Owner: "operator", CreatedAt: startTime}
	want.SetWaitingFor(sema.PausedName)
	want.SetLimit(&limit)
	for what, got := range map[string]sema.Info{
		"try":            c.acquire("A", "a", try).Info,
		"multi-lock try": c.acquire("B", "b a/shared", try).Info,
		"query":          c.run(fsm.Command{Kind: fsm.Query, Name: "a"}).Info,
		"look":           c.m.Look("a").Info,
		"list":           c.m.List("", "", 10, 0).Infos[0],
	} {
		if got != want {
			t.Errorf("%s: got %+v, want %+v", what, got, want)
		}
	}
	if s := c.m.Semaphores([]string{"a"})[0]; s.Free() || !reflect.DeepEqual(s.Limit, &limit) {
		t.Errorf("a watcher receives %+v", s)
	}
	c.run(clearLimit("a"))
	if len(c.state) != 0 {
		t.Errorf("after the limit was cleared, the state is %+v", c.state)
	}
}

func TestSwapTreatsPausedNameAsNativelyHeld(t *testing.T) {
	s := newSwapper(t)
	s.run(setLimit("a", 1))
	held := s.want(true, swap(grant("a", 0, time.Minute)))
	s.run(setLimit("a", 0))
	s.want(true, swap(setTTL("a", held.Token, time.Hour)))
	held = s.want(true, swap(grant("a", held.Token, time.Minute)))
	s.want(true, swap(end("a", held.Token)))
	for _, expected := range []uint64{0, fsm.ReservedToken} {
		if key := s.want(false, swap(grant("a", expected, time.Minute))); !key.Native || key.Token != fsm.ReservedToken {
			t.Errorf("the paused name is %+v", key)
		}
	}
}

func TestOnlyPausedNamesCountTowardQuotas(t *testing.T) {
	c := newChecker(t, fsm.MaxEffects)
	quota := chargedTo(fsm.Account{Identity: "x", Holds: 2, AllHolds: 2, AllNames: 2})
	c.run(setLimit("limited", 1))
	c.run(setLimit("paused", 0))
	if r := c.acquire("A", "a", quota); r.Err != nil {
		t.Fatal(r.Err)
	}
	if r := c.acquire("B", "b", quota); !errors.Is(r.Err, sema.ErrLimit) {
		t.Errorf("a third name: got %+v, want ErrLimit", r)
	}
}

func TestDuplicateLimitCannotUndoLaterChange(t *testing.T) {
	c := newChecker(t, fsm.MaxEffects)
	pause := setLimit("a", 0)
	pause.Attempt = sema.Attempt{Client: clientID(1), Seq: 1, LowestOpen: 1}
	c.run(pause)
	c.run(setLimit("a", 5))
	if r := c.run(pause); r.Err != nil || *r.Limit != (sema.LimitChange{Repeated: true}) {
		t.Errorf("the duplicate: got %+v, %v", r.Limit, r.Err)
	}
	next := setLimit("a", 7)
	next.Attempt = sema.Attempt{Client: clientID(1), Seq: 2, LowestOpen: 2}
	c.run(next)
	if r := c.run(pause); !errors.Is(r.Err, sema.ErrAttemptFinished) {
		t.Errorf("the acknowledged duplicate: got %+v, want ErrAttemptFinished", r)
	}
	if got := c.m.Limits(""); len(got) != 1 || got[0].Permits != 7 {
		t.Errorf("the limits are %v, want 7", got)
	}
}

// withMaxLimits returns a machine with as many limits as it can store.
func withMaxLimits(tb testing.TB) *fsm.Machine {
	m := fsm.New()
	fill(tb, m, sema.MaxLimits, func(i int) fsm.Command { return setLimit(fmt.Sprintf("limited/%04d", i), 5) })
	return m
}

func TestRejectedLimitChangesNothing(t *testing.T) {
	m := withMaxLimits(t)
	before := m.Limits("")
	withoutOwner := setLimit("limited/0000", 1)
	withoutOwner.Owner = ""
	for what, test := range map[string]struct {
		command fsm.Command
		want    error
	}{
		"one name too many":   {setLimit("another", 0), sema.ErrLimit},
		"no name":             {setLimit("", 1), sema.ErrInvalid},
		"a control character": {clearLimit("a\n"), sema.ErrInvalid},
		"no owner":            {withoutOwner, sema.ErrInvalid},
	} {
		r := apply(t, m, entryOf(t, at(0), test.command))[0]
		if !errors.Is(r.Err, test.want) || !slices.Equal(m.Limits(""), before) {
			t.Errorf("%s: got %v, want %v and no change", what, r.Err, test.want)
		}
	}
	for _, r := range apply(t, m, entryOf(t, at(0), setLimit("limited/0000", 0), clearLimit("limited/0001"), setLimit("another", 0))) {
		if r.Err != nil {
			t.Error(r.Err)
		}
	}
	if got := len(restore(t, snapshotOf(t, m)).Limits("limited/000")); got != 9 {
		t.Errorf("%d limits have the prefix, want 9", got)
	}
}

// withLimits returns a state in which holders and a reservation exceed their limits, and a free name is paused.
func withLimits(tb testing.TB) *checker {
	c := newChecker(tb, fsm.MaxEffects)
	c.acquireAll("AB", "a/4")
	c.acquire("C", "b")
	c.acquire("M", "a/4 b")
	c.run(setLimit("a", 1))
	c.run(setLimit("paused", 0))
	c.run(setLimit("unused", sema.MaxPermits))
	return c
}

func TestSnapshotWithLimitsMatchesGoldenFile(t *testing.T) {
	golden(t, "testdata/snapshot-v1-limits.golden", snapshotOf(t, withLimits(t).m))
}

func TestDroppingHoldsKeepsLimits(t *testing.T) {
	for what, drop := range map[string]func(*fsm.Machine) error{
		"all holds": func(m *fsm.Machine) error { return m.Succeed(fsm.Succession{Generation: 1, DropHolds: true}) },
		"prefixes":  func(m *fsm.Machine) error { m.Drop("a", "p"); return nil },
	} {
		m := withLimits(t).m
		before := m.Limits("")
		if err := drop(m); err != nil {
			t.Fatal(err)
		}
		if got := m.Limits(""); !slices.Equal(got, before) || m.Counts().Paused != 1 {
			t.Errorf("%s: the limits are %v, want %v", what, got, before)
		}
		pool := sema.Terms{Permits: 4}
		r := apply(t, m, entryOf(t, at(0), acquire("paused", 9, 1), withTerms(pool, "a", 10, false), withTerms(pool, "a", 11, false)))
		if r[0].New || !r[1].New || r[2].New {
			t.Errorf("%s: got %+v, want only one grant of a", what, r)
		}
	}
}

func TestInvalidLimitSnapshotIsRejected(t *testing.T) {
	whole := decodeSnapshot(t, snapshotOf(t, withLimits(t).m))
	var s *logv1.Snapshot
	for name, change := range map[string]func(){
		"a level without limits": func() { s.State.Level = fsm.LevelSwap },
		"limits out of order":    func() { slices.Reverse(s.Limits) },
		"a limit twice":          func() { s.Limits = append(s.Limits, s.Limits[2]) },
		"no name":                func() { s.Limits[0].Name = "" },
		"no owner":               func() { s.Limits[0].Owner = "" },
		"a long owner":           func() { s.Limits[0].Owner = strings.Repeat("o", sema.MaxOwnerBytes+1) },
		"too many permits":       func() { s.Limits[0].Permits = sema.MaxPermits + 1 },
		"2^32-1 permits":         func() { s.Limits[0].Permits = 1<<32 - 1 },
		"too many limits": func() {
			for i := len(s.Limits); i <= sema.MaxLimits; i++ {
				s.Limits = append(s.Limits, &logv1.Limit{Name: fmt.Sprintf("z%04d", i), Owner: "operator"})
			}
		},
	} {
		s = proto.Clone(whole).(*logv1.Snapshot)
		change()
		if err := fsm.New().Restore(readCloser(snapshotFile(t, s))); !errors.Is(err, fsm.ErrMalformed) {
			t.Errorf("%s: got %v, want ErrMalformed", name, err)
		}
	}
}

// invalidLimitEntries returns entries whose limit arguments no leader proposes.
func invalidLimitEntries(t testing.TB) map[string][]byte {
	with := func(kind logv1.Kind, args *logv1.SetLimit) []byte {
		batch := batchMessage(fsm.Batch{Stamp: at(time.Hour), Commands: []fsm.Command{acquire("new", 7, 1), setLimit("a", 1)}})
		batch.Commands[1].Kind = kind
		batch.Commands[1].Limit = args
		return withEntryHeader(marshal(t, batch))
	}
	return map[string][]byte{
		"a limit without arguments":   with(logv1.Kind_KIND_SET_LIMIT, nil),
		"a limit above 10,000":        with(logv1.Kind_KIND_SET_LIMIT, &logv1.SetLimit{Permits: sema.MaxPermits + 1}),
		"a limit that also clears":    with(logv1.Kind_KIND_SET_LIMIT, &logv1.SetLimit{Permits: 1, Clear: true}),
		"a query with a limit's args": with(logv1.Kind_KIND_QUERY, &logv1.SetLimit{}),
	}
}
