package oracle_test

import (
	"cmp"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/testkit/oracle"
)

// expectTimely runs the timing checks, and expects one violation of the given check, or none if that
// is empty.
func expectTimely(t *testing.T, h oracle.History, j oracle.Journal, timing oracle.Timing, verdict string) {
	t.Helper()
	r := oracle.Timely(h, j, oracle.Limits{Timing: &timing})
	var got []string
	for _, v := range r.Violations {
		got = append(got, v.Verdict)
	}
	skippedDespiteLog := j != nil && len(r.Skipped) > 0
	if strings.Join(got, ",") != verdict || len(r.Undecided) > 0 || skippedDespiteLog {
		t.Errorf("want violations %q, got %s", verdict, r)
	}
}

func TestExpiresInTime(t *testing.T) {
	const s = time.Second
	entry := func(index uint64, at, clock time.Duration, c fsm.Command) oracle.Entry {
		c.Name = "a"
		return oracle.Entry{Index: index, Term: 1, At: at, Batch: fsm.Batch{Stamp: fsm.Stamp{Term: 1, Clock: fsm.Time(clock)}, Commands: []fsm.Command{c}}}
	}
	acquire := fsm.Command{Kind: fsm.Acquire, Owner: "dead", Timeout: 10 * s, Attempt: sema.Attempt{Client: sema.ClientID{1}, Seq: 1}}
	kept := acquire
	shared := acquire
	kept.Terms = &sema.Terms{AtLeast: 20 * s}
	shared.Terms = &sema.Terms{Shared: true}
	abandoned := oracle.Journal{entry(1, 0, 0, acquire)}
	renewed := oracle.Journal{abandoned[0], entry(2, 5*s, 5*s, fsm.Command{Kind: fsm.Touch, Token: 1})}
	released := oracle.Journal{entry(1, 0, 0, kept), entry(2, s, s, fsm.Command{Kind: fsm.Release, Token: 1})}
	rejectedAt := func(at time.Duration) oracle.History {
		return oracle.History{Ops: []oracle.Op{{ID: 1, Client: "c1", Kind: oracle.Acquire, Name: "a", Owner: "next", Start: at, End: at + s,
			Outcome: oracle.OK, Info: sema.Info{Status: sema.OwnedBySomeoneElse, Token: 1, Owner: "dead"}}}}
	}
	stable := []oracle.Leadership{{To: 100 * s, Term: 1}}
	changed := func(orderly bool, term uint64) []oracle.Leadership { // no leader from 4 s to 7 s
		return []oracle.Leadership{{To: 4 * s, Term: 1, Orderly: orderly}, {From: 7 * s, To: 100 * s, Term: term}}
	}
	for _, c := range []struct {
		name    string
		journal oracle.Journal
		leaders []oracle.Leadership
		latest  time.Duration // the last time at which the lock may block an acquire; 0 for no limit
	}{
		{"one leader", abandoned, stable, 12 * s},
		{"renewal", renewed, stable, 17 * s},
		{"minimum hold time", released, stable, 22 * s},
		{"crash", abandoned, changed(false, 2), 16 * s},
		{"orderly transfer", abandoned, changed(true, 2), 15 * s},
		{"interruption within a term", abandoned, changed(false, 1), 15 * s},
		{"crash soon after an interruption", abandoned, []oracle.Leadership{{To: 4 * s, Term: 1}, {From: 6 * s, To: 6 * s, Term: 1}, {From: 7 * s, To: 100 * s, Term: 2}}, 16 * s},
		{"pause after the expiry", abandoned, []oracle.Leadership{{To: 19 * s, Term: 1}, {From: 20 * s, To: 100 * s, Term: 1}}, 22 * s},
		{"no leader", abandoned, nil, 0},
		{"shared lock", oracle.Journal{entry(1, 0, 0, shared)}, stable, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			timing := oracle.Timing{Leaders: c.leaders, CrashLoss: s, Slack: 2 * s}
			if c.latest == 0 {
				expectTimely(t, rejectedAt(90*s), c.journal, timing, "")
				return
			}
			expectTimely(t, rejectedAt(c.latest), c.journal, timing, "")
			expectTimely(t, rejectedAt(c.latest+1), c.journal, timing, "expires in time")
		})
	}

	const limit = 1100 * time.Millisecond
	inTerm2 := func(index uint64, since time.Duration) oracle.Entry {
		return oracle.Entry{Index: index, Term: 2, At: 20*s + since, Batch: fsm.Batch{Stamp: fsm.Stamp{Term: 2, Clock: fsm.Time(18*s + since)}}}
	}
	slowLeader := oracle.Timing{Leaders: []oracle.Leadership{{To: 18 * s, Term: 1}, {From: 22 * s, To: 100 * s, Term: 2}}, Slack: 2 * s}
	for firstCommit, verdict := range map[time.Duration]string{limit: "expires in time", limit + 1: ""} {
		journal := oracle.Journal{abandoned[0], inTerm2(2, 0), inTerm2(3, firstCommit)}
		expectTimely(t, rejectedAt(17*s), journal, slowLeader, "expires in time")
		expectTimely(t, rejectedAt(22*s+firstCommit), journal, slowLeader, verdict)
		expectTimely(t, rejectedAt(22*s+firstCommit+1), journal, slowLeader, "expires in time")
	}
	idleAfterFirst := oracle.Journal{abandoned[0], inTerm2(2, 0), inTerm2(3, 60*s)}
	expectTimely(t, rejectedAt(24*s+1), idleAfterFirst, slowLeader, "expires in time")
	gapInMidTerm := oracle.Journal{abandoned[0], inTerm2(2, 0), inTerm2(3, 0), inTerm2(4, 2*s)}
	expectTimely(t, rejectedAt(23*s), gapInMidTerm, slowLeader, "expires in time")

	wait := fsm.Command{Kind: fsm.Acquire, Owner: "next", Timeout: 10 * s, Wait: true, Attempt: sema.Attempt{Client: sema.ClientID{2}, Seq: 1}}
	for granted, verdict := range map[time.Duration]string{12 * s: "", 13 * s: "expires in time"} {
		journal := oracle.Journal{abandoned[0], entry(2, s, s, wait), entry(3, granted, 10*s, fsm.Command{Kind: fsm.Expire, Token: 1, Deadline: fsm.Time(10 * s)})}
		h := oracle.History{Ops: []oracle.Op{{ID: 1, Client: "c1", Kind: oracle.Wait, Name: "a", Owner: "next", Start: s, End: granted,
			Places: []oracle.Told{{At: s, Position: 1}}, Outcome: oracle.OK, Info: sema.Info{Status: sema.Acquired, Token: 2, Owner: "next"}}}}
		expectTimely(t, h, journal, oracle.Timing{Leaders: stable, Slack: 2 * s}, verdict)
	}
}

func TestRespondsInTime(t *testing.T) {
	const s, late = time.Second, "responds in time"
	timing := oracle.Timing{MaxBackoff: s, Reachable: []oracle.Reachability{
		{Machine: "c1", From: 10 * s, To: 20 * s, Limit: 2 * s}, {Machine: "c1", From: 21 * s, To: 30 * s, Limit: 2 * s}}}
	for _, c := range []struct {
		name    string
		op      oracle.Op
		verdict string
	}{
		{"at the limit", oracle.Op{Start: 11 * s, End: 13 * s}, ""},
		{"over the limit", oracle.Op{Start: 11 * s, End: 13*s + 1}, late},
		{"in time after a failover", oracle.Op{Start: 9 * s, End: 12 * s}, ""},
		{"late after a failover", oracle.Op{Start: 9 * s, End: 12*s + 1}, late},
		{"backoff after a long outage", oracle.Op{Start: s, End: 13 * s}, ""},
		{"late after a long outage", oracle.Op{Start: s, End: 13*s + 1}, late},
		{"interrupted by a fault", oracle.Op{Start: 18 * s, End: 23 * s}, ""},
		{"late before a fault", oracle.Op{Start: 27 * s, End: 40 * s}, late},
		{"another machine", oracle.Op{Client: "c11-w1", Start: 11 * s, End: 19 * s}, ""},
		{"waiting in a queue", oracle.Op{Kind: oracle.Wait, Start: 11 * s, End: 19 * s}, ""},
		{"unexpected error", oracle.Op{Start: 15 * s, End: 15 * s, Outcome: oracle.Failed, Class: oracle.Other, Patience: s}, late},
		{"error just after a fault", oracle.Op{Start: 11 * s, End: 11 * s, Outcome: oracle.Failed, Class: oracle.Other, Patience: s}, ""},
		{"short deadline", oracle.Op{Start: 15 * s, End: 16 * s, Outcome: oracle.Failed, Class: oracle.Other, Patience: s}, ""},
		{"closed client", oracle.Op{Start: 15 * s, End: 15 * s, Outcome: oracle.Failed, Class: oracle.Other, Err: sema.ErrClosed.Error(), Patience: s}, ""},
		{"not found", oracle.Op{Start: 15 * s, End: 15 * s, Outcome: oracle.Failed, Class: oracle.NotFound, Patience: s}, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			op := c.op
			op.Client = cmp.Or(op.Client, "c1-w1")
			op.Kind = cmp.Or(op.Kind, oracle.Get)
			op.Outcome = cmp.Or(op.Outcome, oracle.OK)
			expectTimely(t, oracle.History{Ops: []oracle.Op{op}}, nil, timing, c.verdict)
		})
	}
}

func TestRespondsInTimeAcceptsAFinishedAttemptOnlyAfterItsLockEnded(t *testing.T) {
	const s = time.Second
	entry := func(index uint64, at time.Duration, c fsm.Command) oracle.Entry {
		c.Name = "a"
		return oracle.Entry{Index: index, Term: 1, At: at, Batch: fsm.Batch{Stamp: fsm.Stamp{Term: 1}, Commands: []fsm.Command{c}}}
	}
	acquire := fsm.Command{Kind: fsm.Acquire, Owner: "o", Timeout: 10 * s, Attempt: sema.Attempt{Client: sema.ClientID{1}, Seq: 1}}
	force := fsm.Command{Kind: fsm.ForceRelease, Token: 1}
	timing := oracle.Timing{Reachable: []oracle.Reachability{{Machine: "c1", From: s, To: 20 * s, Limit: 2 * s}}}
	for _, c := range []struct {
		err     string
		end     fsm.Command
		at      time.Duration
		verdict string
	}{
		{"410 ATTEMPT_FINISHED", force, 11 * s, ""},
		{"410 ATTEMPT_FINISHED", force, 11*s + 1, "responds in time"},
		{"410 ATTEMPT_FINISHED", fsm.Command{Kind: fsm.Release, Attempt: acquire.Attempt}, 11 * s, "responds in time"},
		{"500 UNKNOWN", force, 11 * s, "responds in time"},
	} {
		journal := oracle.Journal{entry(1, 10*s, acquire), entry(2, c.at, c.end)}
		op := oracle.Op{Client: "c1", Kind: oracle.Acquire, Name: "a", Owner: "o", Start: 10 * s, End: 11 * s, Patience: 5 * s,
			Outcome: oracle.Failed, Class: oracle.Other, Err: c.err}
		expectTimely(t, oracle.History{Ops: []oracle.Op{op}}, journal, timing, c.verdict)
	}
}

func TestRenewedInTime(t *testing.T) {
	const s = time.Second
	timing := oracle.Timing{Reachable: []oracle.Reachability{{Machine: "c1", From: 10 * s, To: 100 * s, Limit: 5 * s}}}
	for _, c := range []struct {
		name         string
		ttl, until   time.Duration
		lost, forced bool
		verdict      string
	}{
		{"lost in a healthy cluster", 30 * s, 40 * s, true, false, "renewed in time"},
		{"unlocked", 30 * s, 40 * s, false, false, ""},
		{"released by force", 30 * s, 40 * s, true, true, ""},
		{"fault within the last TTL", 30 * s, 39 * s, true, false, ""},
		{"lost during a fault", 30 * s, 101 * s, true, false, ""},
		{"short TTL", 9 * s, 40 * s, true, false, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			h := oracle.History{
				Ops: []oracle.Op{{ID: 1, Client: "c1-w1", Kind: oracle.Wait, Name: "a", Owner: "o", Timeout: c.ttl, Outcome: oracle.OK,
					Info: sema.Info{Status: sema.Acquired, Token: 1, Owner: "o"}}},
				Holds: []oracle.Hold{{Op: 1, Client: "c1-w1", Name: "a", Owner: "o", Token: 1, Until: c.until, Lost: c.lost}},
			}
			if c.forced {
				h.Ops = append(h.Ops, oracle.Op{ID: 2, Client: "c2", Kind: oracle.Force, Name: "a", Token: 1, Start: 35 * s, End: 35 * s, Outcome: oracle.OK})
			}
			expectTimely(t, h, nil, timing, c.verdict)
		})
	}
}

func TestRespondsInTimeAllowsForTheFeatureLevelOfANewCluster(t *testing.T) {
	const s = time.Second
	timing := oracle.Timing{MaxBackoff: s, Reachable: []oracle.Reachability{{Machine: "c1", From: s, To: 20 * s, Limit: 2 * s}}}
	journal := oracle.Journal{{Index: 1, Term: 1, At: 5 * s, Batch: fsm.Batch{Stamp: fsm.Stamp{Term: 1}, Commands: []fsm.Command{fsm.Mark(fsm.Level)}}}}
	for _, c := range []struct {
		terms   sema.Terms
		end     time.Duration
		verdict string
	}{{sema.Terms{Permits: 2}, 8 * s, ""}, {sema.Terms{Permits: 2}, 8*s + 1, "responds in time"}, {sema.Terms{}, 8 * s, "responds in time"}} {
		op := oracle.Op{Client: "c1", Kind: oracle.Acquire, Name: "a", Owner: "o", Terms: c.terms, Start: 2 * s, End: c.end, Outcome: oracle.Unknown}
		expectTimely(t, oracle.History{Ops: []oracle.Op{op}}, journal, timing, c.verdict)
	}
}
