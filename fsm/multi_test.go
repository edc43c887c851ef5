package fsm_test

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
)

func TestMultiLockHasSlotsAndFencesPerName(t *testing.T) {
	c := newChecker(t, fsm.MaxEffects)
	c.acquire("A", "b/4")
	c.acquire("B", "c/shared")
	grant := c.acquire("M", "a b/4*2 c/shared")
	c.expect("a: M; b: A M; c: B M")
	want := []sema.HeldPart{
		{Part: sema.Part{Name: "a"}, Slots: []int{0}, Fence: "3"},
		{Part: sema.Part{Name: "b", Permits: 4, Weight: 2}, Slots: []int{1, 2}, Fence: "3,1"},
		{Part: sema.Part{Name: "c", Shared: true}, Fence: "3,2"},
	}
	retry := c.run(c.requests["M"].Command)
	renewal := c.on(fsm.Touch, "M", "a")
	for what, r := range map[string]fsm.Result{"grant": grant, "retry": retry, "renewal": renewal} {
		if got := r.Info.Parts(); fmt.Sprint(got) != fmt.Sprint(want) || r.Info.Token != 3 {
			t.Errorf("%s: token %d and parts %+v, want 3 and %+v", what, r.Info.Token, got, want)
		}
	}
	want[0], want[1] = want[1], want[0]
	if got := c.on(fsm.Touch, "M", "b").Info.Parts(); fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("renewal by the second name: parts %+v, want %+v", got, want)
	}
}

func TestMultiLockReservesInOrder(t *testing.T) {
	c := newChecker(t, fsm.MaxEffects)
	c.acquire("A", "b")
	c.acquire("B", "d")
	if r := c.acquire("M", "c b a d"); r.Ticket == 0 || r.Info.Name != "b" || r.Info.Owner != "A" {
		t.Errorf("got %+v, want a ticket behind A", r)
	}
	c.expect("b: A < M; c: (M); d: B")
	if r := c.acquire("C", "c", try); r.Info.Status != sema.OwnedBySomeoneElse || r.Info.Token != 0 || r.Info.WaitingFor() != "b" {
		t.Errorf("try of a reserved name: got %+v", r)
	}
	c.acquire("D", "c")
	c.on(fsm.Release, "A", "b")
	c.expect("a: (M); b: (M); c: (M) < D; d: B < M")
	c.now = time.Minute
	c.on(fsm.Release, "B", "d")
	c.expect("a: M; b: M; c: M < D; d: M")
	if got := c.leases[c.requests["M"].token]; got != fsm.Time(time.Minute+lockTTL) {
		t.Errorf("the deadline is %v, want one TTL after the grant", time.Duration(got))
	}
}

func TestMultiLockKeepsTicketNumberInEveryQueue(t *testing.T) {
	c := newChecker(t, fsm.MaxEffects)
	c.acquire("A", "a")
	c.acquire("B", "b")
	c.acquire("early", "b")
	c.acquire("M", "a b")
	c.acquire("late", "b")
	c.on(fsm.Release, "A", "a")
	c.expect("a: (M); b: B < early M late")
}

func TestOlderRequestRollsBackReservations(t *testing.T) {
	c := newChecker(t, fsm.MaxEffects)
	c.acquire("A", "a")
	c.acquire("M", "a b")
	c.acquire("N", "x b c a")
	c.expect("a: A < M N; b: (N); c: (N); x: (N)")
	c.acquire("C", "c")
	c.on(fsm.Release, "A", "a")
	c.expect("a: M; b: M < N; c: C; x: (N)")
}

func TestRollBackTakesLatestReservationsOnly(t *testing.T) {
	c := newChecker(t, fsm.MaxEffects)
	c.acquire("A", "a")
	c.acquire("Z", "z")
	c.acquire("M", "a pool/3*2")
	for _, owner := range []string{"N1", "N2", "N3"} {
		c.acquire(owner, "pool/3 z")
	}
	c.on(fsm.Release, "A", "a")
	c.expect("a: M; pool: M (N1) < N2 N3; z: Z < N1")
}

// P nests two plain locks in the order in which the multi-lock lists them.
func TestMultiLockDoesNotBlockNestedLocks(t *testing.T) {
	c := newChecker(t, fsm.MaxEffects)
	c.acquire("P1", "z")
	c.acquire("M", "z a")
	c.acquire("P2", "a")
	c.expect("a: P2; z: P1 < M")
}

func TestEndingAnyNameEndsAll(t *testing.T) {
	for _, kind := range []fsm.Kind{fsm.Release, fsm.Expire, fsm.ForceRelease} {
		for _, name := range []string{"a", "b", "c"} {
			c := newChecker(t, fsm.MaxEffects)
			c.acquire("M", "a b/2 c/shared")
			c.acquire("C", "c")
			c.acquire("B", "b")
			c.acquire("A", "a")
			c.now = lockTTL
			c.on(kind, "M", name)
			c.expect("a: A; b: B; c: C")
			if a, b := c.requests["A"].token, c.requests["B"].token; a != 4 || b != 3 {
				t.Errorf("A and B have tokens %d and %d, want the oldest waiter to be served first", a, b)
			}
		}
	}
}

func TestLeavingWaiterFreesReservations(t *testing.T) {
	for _, kind := range []fsm.Kind{fsm.Release, fsm.Cancel} {
		c := newChecker(t, fsm.MaxEffects)
		c.acquire("C", "c/2")
		c.acquire("M", "a b c")
		c.acquire("B", "b")
		c.acquire("D", "c/2")
		c.expect("a: (M); b: (M) < B; c: C < M D")
		c.undo(kind, "M")
		c.expect("b: B; c: C D")
	}
}

func TestMultiLockTryTakesAllOrNothing(t *testing.T) {
	c := newChecker(t, fsm.MaxEffects)
	c.acquire("C", "c")
	for _, r := range []fsm.Result{c.acquire("M", "a b c", try), c.run(c.requests["M"].Command)} {
		if r.Info.Status != sema.OwnedBySomeoneElse || r.Info.Name != "c" || r.Info.Owner != "C" {
			t.Errorf("got %+v, want the holder of c", r)
		}
	}
	c.expect("c: C")
	c.on(fsm.Release, "C", "c")
	c.run(c.requests["M"].Command) // an attempt is decided only once
	c.expect("")
}

// A Cancel is for a grant that its client never saw. A renewal by any name proves that it did.
func TestCancelKeepsClaimedMultiLock(t *testing.T) {
	for _, renewed := range []bool{false, true} {
		c := newChecker(t, fsm.MaxEffects)
		c.acquire("M", "a b")
		want := ""
		if renewed {
			c.on(fsm.Touch, "M", "b")
			want = "a: M; b: M"
		}
		c.run(fsm.Command{Kind: fsm.Cancel, Name: "a", Token: 1, Attempt: c.requests["M"].Attempt})
		c.expect(want)
	}
}

func TestMultiLockRetryAfterClientIsDiscarded(t *testing.T) {
	c := newChecker(t, fsm.MaxEffects)
	c.acquire("M", "a b")
	c.acquire("N", "c b")
	c.now = 3 * fsm.ClientRetention
	if r := c.run(c.requests["M"].Command); r.Info.Status != sema.Acquired || r.New || len(r.Info.Parts()) != 2 {
		t.Errorf("the holder's retry returned %+v", r)
	}
	if r := c.run(c.requests["N"].Command); r.Ticket != 1 {
		t.Errorf("the waiter's retry returned %+v", r)
	}
	c.expect("a: M; b: M < N; c: (N)")
}

func TestQuotasCountEveryName(t *testing.T) {
	for _, tc := range []struct {
		account fsm.Account
		allowed bool
	}{
		{fsm.Account{Holds: 2}, false}, {fsm.Account{Holds: 3}, true},
		{fsm.Account{AllHolds: 3}, false}, {fsm.Account{AllHolds: 4}, true},
		{fsm.Account{AllNames: 2}, false}, {fsm.Account{AllNames: 4}, true},
	} {
		for _, holder := range []string{"c", "c/2"} { // the request waits, or is granted
			tc.account.Identity = "id"
			c := newChecker(t, fsm.MaxEffects)
			c.acquire("C", holder)
			r := c.acquire("M", "a b c/2", chargedTo(tc.account))
			wrongError := r.Err != nil && !errors.Is(r.Err, sema.ErrLimit)
			if tc.allowed != (r.Err == nil) || wrongError {
				t.Fatalf("%+v behind %s: got error %v", tc, holder, r.Err)
			}
			if !tc.allowed {
				c.expect("c: C")
				continue
			}
			c.on(fsm.Release, "C", "c")
			if got := c.m.Usage("id"); got != (fsm.Usage{Holds: 3}) {
				t.Errorf("usage is %+v, want 3 holds", got)
			}
		}
	}
}

// numberedNames returns a list of n names.
func numberedNames(n int) string {
	var list strings.Builder
	for i := range n {
		fmt.Fprintf(&list, "n%02d ", i)
	}
	return list.String()
}

// An entry's budget may delay other work, but not the handoff that a release causes.
func TestReleaseHandsOverLargestMultiLock(t *testing.T) {
	c := newChecker(t, 1)
	c.acquire("M", numberedNames(sema.MaxParts))
	c.acquire("N", numberedNames(sema.MaxParts))
	c.on(fsm.Release, "M", "n07")
	if c.requests["N"].token == 0 {
		t.Errorf("the waiter was not granted the lock: %s", c)
	}
}

// With thousands of waiters, one release can enable, or require the rollback of, as many reservations.
func TestEntryMakesBoundedChanges(t *testing.T) {
	expensive(t)
	const waiters, limit = 2000, fsm.MaxEffects + 4*sema.MaxParts
	m := fsm.New()
	fill(t, m, waiters+4, func(i int) fsm.Command {
		list := "b/shared z"
		if i < 4 {
			list = []string{"a", "b", "z", "a b"}[i]
		}
		return multiAcquire("owner", i+1, parseParts(list)...)
	})
	for _, step := range []struct {
		name                string
		token               uint64
		holds, reservations int
	}{{"b", 2, 2, waiters}, {"a", 1, 3, 0}} {
		command := fsm.Command{Kind: fsm.Release, Name: step.name, Token: step.token}
		for more := true; more; more = m.Unserved() {
			before := m.Counts().Reservations
			apply(t, m, entryOf(t, at(0), command))
			if changed := m.Counts().Reservations - before; changed > limit || changed < -limit || changed == 0 {
				t.Fatalf("an entry changed the number of reservations by %d, want 1 to %d", changed, limit)
			}
			m = restore(t, snapshotOf(t, m))
			command = fsm.Command{Kind: fsm.Query}
		}
		if got := m.Counts(); got.Holds != step.holds || got.Reservations != step.reservations {
			t.Fatalf("after the release of %s: %+v, want %+v", step.name, got, step)
		}
	}
}

func TestReadsShowReservations(t *testing.T) {
	c := newChecker(t, fsm.MaxEffects)
	c.acquire("B", "b")
	c.now = time.Second
	c.acquire("M", "a/4*2 b", holdTimes(0, time.Hour))
	since := startTime.Add(time.Second)
	want := []sema.Reservation{{Owner: "M", Since: since, Terms: sema.Terms{Permits: 4, Weight: 2, AtMost: time.Hour}, WaitingFor: "b"}}
	for what, got := range map[string][]sema.Reservation{
		"Describe":    c.state["a"].Reservations,
		"ListHolders": c.m.ListHolders("", "", 10, 10, 10).Reservations["a"],
		"Semaphores":  c.m.Semaphores([]string{"a"})[0].Reservations,
	} {
		if !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v, want %+v", what, got, want)
		}
	}
	for what, got := range map[string]sema.Info{
		"Describe": c.state["a"].Info,
		"List":     c.m.List("", "", 10, 10).Infos[0],
		"Look":     c.m.Look("a").Info,
		"Query":    c.run(fsm.Command{Kind: fsm.Query, Name: "a"}).Info,
	} {
		if got.Name != "a" || got.Owner != "M" || got.Token != 0 || got.WaitingFor() != "b" || got.CreatedAt != since || got.Expired {
			t.Errorf("%s: got %+v, waiting for %q", what, got, got.WaitingFor())
		}
	}
	waiter := sema.Ticket{Position: 1, Owner: "M", Since: since, Terms: sema.Terms{AtMost: time.Hour}, Names: 2,
		Also: sema.NewParts(sema.Part{Name: "a", Permits: 4, Weight: 2})}
	if got := c.state["b"].Line[0]; got != waiter {
		t.Errorf("the waiter is %+v, want %+v", got, waiter)
	}
}

func TestQueueNamesItsFirstMultiLocks(t *testing.T) {
	const named = 25 // see [sema.Ticket]
	c := newChecker(t, fsm.MaxEffects)
	c.acquire("holder", "a")
	c.acquire("plain", "a")
	for i := range named + 1 {
		c.acquire(fmt.Sprint("multi", i), "a b")
	}
	_, queue, _ := c.m.Show("a", sema.MaxPageSize)
	want := slices.Concat([]sema.Parts{{}}, slices.Repeat([]sema.Parts{sema.NewParts(sema.Part{Name: "b"})}, named), []sema.Parts{{}})
	if !slices.EqualFunc(queue, want, func(got sema.Ticket, also sema.Parts) bool { return got.Also == also }) {
		t.Errorf("got the queue %+v, want other names for the first %d multi-locks", queue, named)
	}
}

// A reservation has no token, so no command on a hold may affect it.
func TestCommandsIgnoreReservations(t *testing.T) {
	c := newChecker(t, fsm.MaxEffects)
	c.acquire("B", "b")
	c.acquire("M", "a b")
	c.now = time.Minute
	for _, kind := range []fsm.Kind{fsm.Touch, fsm.Release, fsm.Expire, fsm.ForceRelease, fsm.Revoke, fsm.Cancel} {
		for token := range uint64(3) {
			c.run(fsm.Command{Kind: kind, Name: "a", Token: token, Wait: token == 2})
			c.expect("a: (M); b: B < M")
		}
	}
}

// withMultiLocks returns a state that sets every snapshot field of cutoffs and multi-locks.
func withMultiLocks(tb testing.TB) *checker {
	c := newChecker(tb, fsm.MaxEffects)
	c.now = time.Second
	c.acquire("M", "b a/4*2", holdTimes(time.Second, time.Hour), chargedTo(fsm.Account{Identity: "id"}))
	c.acquire("N", "c/shared d")
	c.acquire("P", "e")
	c.acquire("V", "f c/shared e g", chargedTo(fsm.Account{Identity: "id"}))
	c.acquire("W", "f")
	c.acquire("X", "a")
	c.revoke("P", "e", time.Minute)
	c.expect("a: M < X; b: M; c: N (V); d: N; e: P < V; f: (V) < W")
	return c
}

// Drop removes a request entirely if any of its names matches, even one that it has not reached.
func TestDropRemovesWholeMultiLocks(t *testing.T) {
	for prefix, want := range map[string]string{
		"a": "c: N (V); d: N; e: P < V; f: (V) < W",
		"b": "a: X; c: N (V); d: N; e: P < V; f: (V) < W",
		"c": "a: M < X; b: M; e: P; f: W",
		"d": "a: M < X; b: M; c: (V); e: P < V; f: (V) < W",
		"e": "a: M < X; b: M; c: N; d: N; f: W",
		"f": "a: M < X; b: M; c: N; d: N; e: P",
		"g": "a: M < X; b: M; c: N; d: N; e: P; f: W",
		"":  "",
	} {
		t.Run(prefix, func(t *testing.T) {
			c := withMultiLocks(t)
			c.m.Drop(prefix)
			if c.m.Bytes() != c.m.Recount() {
				t.Errorf("%d bytes, want %d from a recount", c.m.Bytes(), c.m.Recount())
			}
			c.m = restore(t, snapshotOf(t, c.m))
			if err := c.m.Examine(); err != nil {
				t.Error(err)
			}
			apply(t, c.m, entryOf(t, at(c.now), fsm.Command{Kind: fsm.Query}))
			c.read()
			c.expect(want)
		})
	}
}

func TestSucceedWithMultiLocks(t *testing.T) {
	for _, drop := range []bool{false, true} {
		c := withMultiLocks(t)
		want := c.String()
		counts := c.m.Counts()
		if drop {
			want = ""
			counts = fsm.Counts{Clock: counts.Clock}
		}
		if err := c.m.Succeed(fsm.Succession{Generation: 1, DropHolds: drop}); err != nil {
			t.Fatal(err)
		}
		if got := c.m.Counts(); got != counts || c.m.Bytes() != c.m.Recount() {
			t.Errorf("got %+v and %d bytes, want %+v and %d", got, c.m.Bytes(), counts, c.m.Recount())
		}
		c.m = restore(t, snapshotOf(t, c.m))
		c.read()
		c.expect(want)
	}
}

// reclaiming makes a try name the expired hold that a leader would see.
func (c *checker) reclaiming(command *fsm.Command) {
	if v := c.m.LookAs(command.Name, command.Terms, fsm.Time(c.now)); v.Held && v.Deadline <= fsm.Time(c.now) {
		command.Token = v.Token
		command.Deadline = v.Deadline
	}
}

func TestMultiLockTryReclaimsOnlyIfNothingElseBlocks(t *testing.T) {
	c := newChecker(t, fsm.MaxEffects)
	c.acquire("A", "a x")
	c.acquire("B", "b/2")
	c.acquire("C", "c")
	c.now = lockTTL
	stale := c.newRequest("M1", "a b c", try, c.reclaiming)
	c.on(fsm.Touch, "C", "c")
	c.run(stale)
	c.acquire("M2", "a b c", try, c.reclaiming)
	c.expect("a: A; b: B; c: C; x: A")
	c.now += lockTTL
	if r := c.acquire("M3", "a b c", try, c.reclaiming); r.Info.Status != sema.ForcedReleased {
		t.Errorf("got %+v, want ForcedReleased", r)
	}
	if r := c.run(c.requests["M3"].Command); r.Info != (sema.Info{Status: sema.ForcedReleased, Name: "a"}) {
		t.Errorf("a duplicate got %+v, want only ForcedReleased and the name", r)
	}
	c.expect("")
}

func TestExpiryForQueueCountsReservations(t *testing.T) {
	c := newChecker(t, fsm.MaxEffects)
	c.acquire("A", "pool/3")
	c.acquire("Z", "z")
	c.acquire("M", "pool/3 z")
	c.acquire("N", "pool z/2")
	c.now = lockTTL
	expire := fsm.Command{Kind: fsm.Expire, Name: "pool", Token: 1, Deadline: fsm.Time(lockTTL), Wait: true}
	c.run(expire) // the reservation would still block N
	c.expect("pool: A (M) < N; z: Z < M")
	c.undo(fsm.Release, "M")
	c.run(expire)
	c.expect("pool: (N); z: Z < N")
}

// A long queue finds the position of an arriving ticket with an index, which must follow later changes.
func TestTicketsJoinLongQueueInOrder(t *testing.T) {
	expensive(t)
	const n = 30
	c := newChecker(t, fsm.MaxEffects)
	c.acquire("Z", "z")
	for i := range n {
		c.apply(c.newRequest(fmt.Sprint("A", i), fmt.Sprint("a", i)), c.newRequest(fmt.Sprint("P", i), "z"),
			c.newRequest(fmt.Sprint("M", i), fmt.Sprint("a", i, " z")))
	}
	for k := range n {
		i := k * 7 % n
		leaves := c.requests[fmt.Sprint("P", (i+8)%n)]
		c.apply(fsm.Command{Kind: fsm.Release, Name: fmt.Sprint("a", i), Token: c.requests[fmt.Sprint("A", i)].token},
			fsm.Command{Kind: fsm.Cancel, Name: "z", Attempt: leaves.Attempt}, c.newRequest(fmt.Sprint("Q", i), "z"))
	}
	if got := len(c.state["z"].Line); got != 2*n {
		t.Errorf("%d waiters, want %d: %s", got, 2*n, c)
	}
}

func TestWatchReportsEveryNameOfForcedMultiLock(t *testing.T) {
	m := withMultiLocks(t).m
	w := m.Watch()
	apply(t, m, entryOf(t, at(time.Second), fsm.Command{Kind: fsm.ForceRelease, Name: "a", Token: 1}))
	if ended := w.Take().Ended; len(ended) != 2 || ended[0].Info.Name != "b" || ended[1].Info.Name != "a" || !ended[0].Forced {
		t.Errorf("got %+v, want the holds of b and a", ended)
	}
}

func TestNamesCountsAffectedNames(t *testing.T) {
	c := withMultiLocks(t)
	for want, command := range map[int]fsm.Command{
		1: {Kind: fsm.Release, Name: "e", Token: c.requests["P"].token},
		2: {Kind: fsm.Touch, Name: "a", Token: c.requests["M"].token},
		3: multiAcquire("owner", 9, parseParts("x y z")...),
		4: {Kind: fsm.Cancel, Name: "f", Attempt: c.requests["V"].Attempt},
	} {
		if got, restored := c.m.Names(&command), c.replica.Names(&command); got != want || restored != want {
			t.Errorf("Names(%+v) = %d, and %d after a restore; want %d", command, got, restored, want)
		}
	}
	undo := fsm.Command{Kind: fsm.Release, Name: "b", Attempt: c.requests["M"].Attempt}
	if got := c.m.Names(&undo); got != 2 {
		t.Errorf("a release by attempt affects %d names, want 2", got)
	}
}

func TestUsersIncludesMultiLocks(t *testing.T) {
	m := withMultiLocks(t).m
	users, err := m.AllUsers(t.Context())
	var sum uint64
	for _, u := range users {
		sum += u.Bytes
	}
	if total := m.Bytes(); err != nil || sum > total || total-sum > 200 { // except the size of the account itself
		t.Errorf("users sum to %d bytes with error %v, want about %d", sum, err, total)
	}
}
