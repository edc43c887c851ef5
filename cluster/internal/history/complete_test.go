package history

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/server/host/files"
	"github.com/semanode/sema/internal/testutil"
)

// A blockage is a period in which a name was not available.
type blockage struct {
	name     string
	token    uint64
	from, to time.Time
}

// A lifetime subjects a node to random faults, and keeps its own account of the locks.
type lifetime struct {
	*node
	rand   *rand.Rand
	locks  []blockage
	steps  []string
	backup []byte
}

// Whatever happened to a node, a query for a time at which a name was not available returns the lock, a summary that
// includes it, or a gap.
func TestEveryLockIsInRecordSummaryOrGap(t *testing.T) {
	t.Parallel()
	found := map[string]int{}
	for seed := range testutil.Scale[uint64](40, 500) {
		l := &lifetime{rand: rand.New(rand.NewPCG(seed, 0))}
		l.node = newNode(t, func(c *Config) { c.MaxBytes = []int64{128e6, 20e3}[seed%2] })
		for range 30 {
			l.step()
			for _, b := range l.locks[max(0, len(l.locks)-8):] {
				found[l.find(b, seed)]++
			}
		}
		for _, b := range l.locks {
			found[l.find(b, seed)]++
		}
	}
	for _, where := range []string{"record", "summary", reasonRestore, reasonSnapshot, reasonDamaged, reasonCrash, reasonDisabled, reasonRetention} {
		if found[where] == 0 {
			t.Errorf("no lock was found in a %s: %v", where, found)
		}
	}
}

// find returns where the history has a lock, when queried for the last moment at which it blocked its name.
func (l *lifetime) find(b blockage, seed uint64) string {
	at := b.to.Add(-time.Nanosecond)
	h := l.query(sema.HistoryQuery{Prefix: b.name, Exact: true, Since: at, Until: at})
	switch {
	case slices.Contains(tokensOf(h), b.token):
		return "record"
	case slices.ContainsFunc(h.Summaries, func(s sema.HistorySummary) bool { return s.FirstToken <= b.token && b.token <= s.LastToken }):
		return "summary"
	}
	for _, g := range h.Coverage.Gaps {
		if !g.To.Before(b.from) {
			return g.Reason
		}
	}
	l.t.Fatalf("seed %d: %+v is in no record, summary or gap (%v) after: %s", seed, b, h.Coverage.Gaps, strings.Join(l.steps, ", "))
	return ""
}

func (l *lifetime) step() {
	steps := map[string]func(){
		"lock": l.lock, "lock again": l.lock, "lock once more": l.lock,
		"burst": func() {
			name := fmt.Sprint("busy", len(l.locks))
			for range 105 {
				l.hold(name, time.Millisecond, 0)
			}
			l.locks = slices.Delete(l.locks, len(l.locks)-104, len(l.locks)-1) // one record and one summarized lock suffice
		},
		"flush":              l.sync,
		"snapshot":           func() { l.sync(); l.compact() },
		"restart":            func() { l.Close(true); l.start() },
		"crash":              func() { l.Close(false); l.start() },
		"crash before flush": func() { l.compact(); l.Close(false); l.start() },
		"damage":             func() { l.Close(l.rand.IntN(2) == 0); l.damage(); l.start() },
		"turn off":           func() { l.without(l.lock); l.start() },
		"fall behind": func() {
			before := l.snapshot
			index := l.config.SnapshotIndex
			known := len(l.log)
			l.without(l.lock)
			log := l.log
			snapshot := l.snapshot
			l.log = log[:known]
			l.snapshot = before
			l.config.SnapshotIndex = index
			l.start()
			l.restore(snapshot, uint64(len(log)))
			l.log = log
			l.snapshot = snapshot
			l.config.SnapshotIndex = uint64(len(log))
		},
		"outage": func() {
			for i, b := range l.locks {
				if b.to.After(l.now()) {
					l.locks[i].to = b.to.Add(time.Minute)
				}
			}
			l.outage(time.Minute)
		},
		"back up": func() { l.sync(); l.compact(); l.backup = l.snapshot },
		"restore": l.restoreBackup,
	}
	name := slices.Sorted(maps.Keys(steps))[l.rand.IntN(len(steps))]
	l.steps = append(l.steps, name)
	l.apply(fsm.Command{Kind: fsm.Query})
	steps[name]()
	l.pass(time.Second)
}

func (l *lifetime) lock() {
	l.hold(fmt.Sprint("job/", len(l.locks)), 2*time.Second, []time.Duration{0, 10 * time.Second}[l.rand.IntN(2)])
}

func (l *lifetime) hold(name string, d, atLeast time.Duration) {
	b := blockage{name: name, from: l.now(), to: l.now().Add(max(d, atLeast))}
	b.token = l.acquire(name, &sema.Terms{AtLeast: atLeast})
	l.pass(d)
	l.release(name, b.token)
	l.locks = append(l.locks, b)
}

// without runs work with history turned off, and takes a snapshot. It leaves the node stopped.
func (l *lifetime) without(work func()) {
	l.Close(true)
	dir := l.config.Dir
	l.config.Dir = nil
	l.start()
	work()
	l.compact()
	l.config.Dir = dir
}

func (l *lifetime) damage() {
	sizes, err := l.config.Dir.List()
	l.check(err)
	name := slices.Sorted(maps.Keys(sizes))[l.rand.IntN(len(sizes))]
	data := l.readFile(name)
	switch at := l.rand.IntN(max(len(data), 1)); l.rand.IntN(3) {
	case 0:
		l.check(l.config.Dir.Remove(name))
	case 1:
		l.check(l.config.Dir.Truncate(name, int64(at)))
	default:
		data[at] ^= 0x10
		l.check(l.config.Dir.Replace(name, data))
	}
}

// restoreBackup replaces the node by one of a new cluster, which has applied no entry yet.
func (l *lifetime) restoreBackup() {
	if l.backup == nil {
		return
	}
	for i, b := range l.locks {
		if b.to.After(l.now()) { // The new cluster may not have the rest of its minimum hold time.
			l.locks[i].to = l.now()
		}
	}
	generation := fsm.NextGeneration(l.config.Machine.Progress().LastToken)
	l.Close(false)
	l.config.Dir = nil
	l.snapshot = l.backup
	l.log = l.log[:1]
	l.config.SnapshotIndex = 1
	l.start()
	l.check(l.config.Machine.Succeed(fsm.Succession{Generation: generation}))
	l.compact()
	l.config.Dir = new(files.Memory)
	for range 1 + l.rand.IntN(2) { // It may restart before its first entry.
		l.Close(true)
		l.pass(time.Second)
		l.start()
	}
}

func TestRestoreGapEndsAtFirstEntry(t *testing.T) {
	l := &lifetime{node: newNode(t), rand: rand.New(rand.NewPCG(1, 0))}
	l.lock()
	l.compact()
	l.backup = l.snapshot
	l.pass(time.Hour)
	l.restoreBackup()
	l.pass(time.Hour)
	started := l.now()
	for _, step := range []func(){func() {}, l.lock, l.sync, func() { l.Close(false); l.start() }} {
		step()
		want := []sema.HistoryGap{{To: started, Reason: reasonRestore}}
		if got := l.query(sema.HistoryQuery{}).Coverage.Gaps; !slices.Equal(got, want) {
			t.Fatalf("got gaps %v, want %v", got, want)
		}
	}
}

func TestFilesOfAnotherDataDirectoryAreLeftAlone(t *testing.T) {
	old := newNode(t, func(c *Config) { c.Disk = "old" })
	old.cycles("a", 3)
	old.Close(true)
	n := newNode(t, func(c *Config) {
		c.Disk = "new"
		c.Dir = old.config.Dir
	})
	n.cycles("b", 1) // Its entries have indexes that the files already cover.
	n.expect(0, reasonDisabled)
	n.Close(true)
	old.start()
	old.expect(3)
}

func TestLockBlocksItsNameAfterItEnds(t *testing.T) {
	n := newNode(t)
	token := n.acquire("cron", &sema.Terms{AtLeast: time.Hour})
	n.pass(time.Second)
	n.release("cron", token)
	n.acquire("outage", nil)
	n.outage(10 * time.Minute)
	n.pass(time.Minute)
	n.apply(fsm.Command{Kind: fsm.ForceRelease, Name: "outage", Token: token + 1})
	for range 2 { // pending, then read from a file
		for name, until := range map[string]time.Time{"cron": epoch.Add(70 * time.Minute), "outage": epoch.Add(11*time.Minute + time.Second)} {
			if got := n.query(sema.HistoryQuery{Prefix: name, Since: until, Until: until}).Records; len(got) != 1 ||
				!got[0].BlockedUntil.Equal(until) || got[0].Duration > time.Minute {
				t.Errorf("%s: got %+v, want a short lock that blocks until %v", name, got, until)
			}
			if got := n.query(sema.HistoryQuery{Prefix: name, Since: until.Add(1)}).Records; len(got) > 0 {
				t.Errorf("%s: got %+v after %v", name, got, until)
			}
		}
		n.Close(true)
		n.start()
	}
}

func TestOutageAfterExpiryDoesNotProlongLock(t *testing.T) {
	n := newNode(t)
	tokens := map[string]uint64{"early": n.acquire("early", nil), "permit": n.acquire("permit", &sema.Terms{Permits: 2})}
	n.pass(30 * time.Second)
	tokens["spanning"] = n.acquire("spanning", nil)
	n.pass(30 * time.Second) // the first two expire with the last entry before the outage
	n.outage(10 * time.Minute)
	const drift = 150 * time.Millisecond // too short for a pause
	n.pass(drift)
	n.paused += drift
	n.apply(fsm.Command{Kind: fsm.Query})
	n.pass(time.Minute)
	n.outage(time.Hour)
	check := func(step string) {
		t.Helper()
		blockedUntil := epoch.Add(11*time.Minute + 30*time.Second + drift)
		during := epoch.Add(5 * time.Minute)
		got := n.query(sema.HistoryQuery{Since: during}).Records
		if len(got) != 1 || got[0].Token != tokens["spanning"] || !got[0].BlockedUntil.Equal(blockedUntil) {
			t.Errorf("%s: got %+v, want only the lock that was valid at the first outage, until %v", step, got, blockedUntil)
		}
	}
	check("not reclaimed")
	n.Close(true)
	n.start()
	check("not reclaimed, after a restart")
	for name, token := range tokens {
		n.apply(fsm.Command{Kind: fsm.ForceRelease, Name: name, Token: token})
	}
	check("reclaimed")
	n.Close(false)
	n.start()
	check("replayed")
	n.compact()
	n.Close(true)
	n.start()
	check("read from a file")
}

// The record of such a lock has the same cause as that of one that was released during its minimum hold time.
func TestOutageDoesNotProlongRevokedLockTwice(t *testing.T) {
	n := newNode(t)
	token := n.acquire("job", nil)
	n.apply(fsm.Command{Kind: fsm.Revoke, Name: "job", Token: token})
	for range 2 {
		n.pass(20 * time.Second)
		n.outage(time.Minute)
	}
	n.pass(20 * time.Second)
	n.release("job", n.acquire("job", nil)) // reclaims the expired lock
	n.outage(time.Hour)
	got := n.query(sema.HistoryQuery{Token: token}).Records
	if want := epoch.Add(3 * time.Minute); len(got) != 1 || got[0].End != sema.EndRevoked || !got[0].BlockedUntil.Equal(want) {
		t.Errorf("got %+v, want a revoked lock that is blocked until %v", got, want)
	}
}

// While a node replays its log, the history already has the outages that lie ahead.
func TestPauseIsDiscountedOnlyOnceTheMachineHasReachedIt(t *testing.T) {
	const minute = int64(time.Minute)
	known := pauses{{From: 12 * minute, Length: 5 * minute, Clock: fsm.Time(2 * minute)}}
	for _, blockedUntil := range []int64{11 * minute, 16 * minute} { // before and after the pause; an earlier one took 10 minutes
		l := fsm.Lock{Expired: true, Ended: minute, Deadline: fsm.Time(minute), Clock: fsm.Time(2 * minute), BlockedUntil: blockedUntil}
		if known.discount(&l); l.BlockedUntil != 11*minute {
			t.Errorf("%v became %v, want 11m", time.Duration(blockedUntil), time.Duration(l.BlockedUntil))
		}
	}
}

func TestBlockedUntilNeverPrecedesTheEnd(t *testing.T) {
	n := newNode(t)
	n.pass(2 * time.Hour)
	token := n.acquire("cron", &sema.Terms{AtLeast: time.Minute})
	n.pass(-time.Hour) // Only the wall clock is set back.
	n.paused -= time.Hour
	n.release("cron", token)
	if r := n.expect(1).Records[0]; r.End != sema.EndReleased || !r.BlockedUntil.IsZero() {
		t.Errorf("got %+v, want a released lock without BlockedUntil", r)
	}
}

func TestRankCountsWaitsWithoutGrant(t *testing.T) {
	n := newNode(t)
	n.acquire("stuck", nil)
	wait := func(seq uint64, name string, terms *sema.Terms) sema.Attempt {
		a := sema.Attempt{Client: sema.ClientID{1}, Seq: seq, LowestOpen: 1}
		n.check(n.apply(fsm.Command{Kind: fsm.Acquire, Name: name, Owner: "waiter", Timeout: time.Minute, Wait: true, Attempt: a, Terms: terms}).Err)
		return a
	}
	timesOut := wait(1, "stuck", nil)
	disconnects := wait(2, "free", &sema.Terms{Also: sema.NewParts(sema.Part{Name: "stuck"})})
	n.pass(3 * time.Second)
	n.apply(fsm.Command{Kind: fsm.Release, Name: "stuck", Attempt: timesOut})
	n.apply(fsm.Command{Kind: fsm.Cancel, Name: "free", Attempt: disconnects})
	wait(3, "stuck", nil)
	n.pass(10 * time.Second)
	rank := func(q sema.HistoryQuery, within ...string) []sema.Usage {
		r, err := n.Rank(context.Background(), q, within, sema.ByWaited)
		n.check(err)
		return r.Names
	}
	for range 2 { // pending, then read from a file
		want := []sema.Usage{{Name: "stuck", Locks: 1, Held: 13 * time.Second, Waited: 16 * time.Second, FailedWaits: 2, Waiting: 1}}
		if got := rank(sema.HistoryQuery{}); !slices.Equal(got, want) {
			t.Errorf("got %+v, want %+v", got, want)
		}
		want[0].Waited = 10 * time.Second
		want[0].FailedWaits = 0
		if got := rank(sema.HistoryQuery{Since: n.now()}); !slices.Equal(got, want) {
			t.Errorf("since now: got %+v, want %+v", got, want)
		}
		if got := rank(sema.HistoryQuery{}, "other/"); len(got) > 0 {
			t.Errorf("without the permission: got %+v", got)
		}
		if h := n.expect(1); len(h.Summaries) > 0 {
			t.Errorf("the history lists waits as locks: %+v", h.Summaries)
		}
		n.Close(true)
		n.start()
	}
}
