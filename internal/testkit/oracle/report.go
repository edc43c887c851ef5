package oracle

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// Limits configures the checks. The zero value is strict and ready to use.
type Limits struct {
	// MinOps is the number of calls that must succeed for the run to be conclusive.
	MinOps int
	// SpuriousRefusals allows a leader to refuse an acquire from its local state during its lease. Such
	// a refusal may report an earlier holder instead of the current one.
	SpuriousRefusals bool
	// Overstay is how long, in cluster time, an expired lock may remain while a client waits for it.
	// Some delay is normal: a leader waits for late renewals after a pause, and disks and networks can
	// be slow. Periods in which nothing was written to the log are not counted. The default is 30 s.
	Overstay time.Duration
	// Drawings is the directory for HTML visualizations of histories that are not linearizable. If it
	// is empty, none are written.
	Drawings string
	// Timing, if not nil, enables the checks of [Timely].
	Timing *Timing
}

// Violation describes a violated guarantee. Its Verdict is the name of the check that failed.
type Violation struct {
	Verdict string
	// Text describes the violation and then lists the events that led to it, one per line.
	Text string
	Ops  []int  // IDs of the ops involved, ascending
	File string // path of the visualization, if any
}

// Note explains why a check was skipped or undecided.
type Note struct{ Verdict, Text string }

// Coverage counts the events in a journal that show whether a run tested multi-locks, cutoffs and limits.
type Coverage struct {
	MultiLocks       int // multi-locks that were granted
	Revocations      int // revocations that took effect
	RejectedRenewals int // renewals after a cutoff
	// Failovers and Snapshots count the leader changes and the loaded snapshots at which a waiting
	// multi-lock had a reservation.
	Failovers, Snapshots int

	LimitChanges        int // commands that set or cleared a limit
	LimitDuplicates     int // duplicates of those commands
	GrantsByLimitChange int // grants that raising or clearing a limit allowed

	ParkedMultiLocks         int // multi-locks that waited for a paused name other than their first
	GrantsAfterParking       int // grants to those multi-locks
	ParkingsWithReservations int // times that a pause ended the reservations of a multi-lock
}

// Add adds the counts of other to c.
func (c *Coverage) Add(other Coverage) {
	c.MultiLocks += other.MultiLocks
	c.Revocations += other.Revocations
	c.RejectedRenewals += other.RejectedRenewals
	c.Failovers += other.Failovers
	c.Snapshots += other.Snapshots
	c.LimitChanges += other.LimitChanges
	c.LimitDuplicates += other.LimitDuplicates
	c.GrantsByLimitChange += other.GrantsByLimitChange
	c.ParkedMultiLocks += other.ParkedMultiLocks
	c.GrantsAfterParking += other.GrantsAfterParking
	c.ParkingsWithReservations += other.ParkingsWithReservations
}

// String returns the counts as text.
func (c Coverage) String() string {
	return fmt.Sprintf("%d multi-locks, %d revocations, %d renewals rejected; %d failovers and %d loaded snapshots during a reservation; "+
		"%d changes of limits, with %d duplicates and %d grants; "+
		"%d multi-locks parked and %d granted afterwards, %d losses of reservations to a pause",
		c.MultiLocks, c.Revocations, c.RejectedRenewals, c.Failovers, c.Snapshots, c.LimitChanges, c.LimitDuplicates, c.GrantsByLimitChange,
		c.ParkedMultiLocks, c.GrantsAfterParking, c.ParkingsWithReservations)
}

// Report is the result of a check.
type Report struct {
	Ops, Answered, Holds, Semaphores int // the size of the history; Answered counts calls without an error

	Coverage Coverage // zero without a journal

	Violations []Violation
	Undecided  []Note // checks that gave up: neither passed nor failed
	Skipped    []Note // checks that lacked the data they need
}

// OK reports whether no check failed or gave up. It ignores checks that were skipped.
func (r Report) OK() bool { return len(r.Violations) == 0 && len(r.Undecided) == 0 }

// String returns the report as human-readable text.
func (r Report) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "calls: %d, successful: %d, lock handles: %d, semaphores: %d, violations: %d, undecided: %d\n",
		r.Ops, r.Answered, r.Holds, r.Semaphores, len(r.Violations), len(r.Undecided))
	if r.Coverage != (Coverage{}) {
		fmt.Fprintln(&b, r.Coverage)
	}
	for _, v := range r.Violations {
		fmt.Fprintf(&b, "\n%s: %s\n", v.Verdict, strings.ReplaceAll(v.Text, "\n", "\n  "))
		if v.File != "" {
			fmt.Fprintf(&b, "  drawing: %s\n", v.File)
		}
	}
	for _, n := range r.Undecided {
		fmt.Fprintf(&b, "\nundecided, %s: %s\n", n.Verdict, n.Text)
	}
	for _, n := range r.Skipped {
		fmt.Fprintf(&b, "\nskipped, %s: %s\n", n.Verdict, n.Text)
	}
	return b.String()
}

// verdict is the check of one guarantee.
type verdict struct {
	name  string
	judge func(*evidence) finding
}

type finding struct {
	violations []Violation
	skipped    string // why the check, or a part of it, was skipped
}

func (f *finding) add(v Violation) { f.violations = append(f.violations, v) }

// summarized keeps the first few violations, because one bug can affect thousands of locks.
func (f finding) summarized() finding {
	const keep = 5
	if more := len(f.violations) - keep; more > 0 {
		f.violations = f.violations[:keep]
		f.violations[keep-1].Text += fmt.Sprintf("\n(and %d more violations of this check)", more)
	}
	return f
}

// verdicts are the checks in the order of the report: simple ones first.
var verdicts = []verdict{
	{"enough", enoughCalls}, {"genuine", genuine}, {"tokens rise", tokensRise}, {"exclusion", exclusion}, {"nothing lost", nothingLost},
	{"told in time", toldInTime}, {"first come, first served", firstComeFirstServed}, {"linearizable", linearizable},
	{"by the log", byTheLog}, {"slots unique", slotsUnique}, {"cutoffs", cutoffsHold},
	{"rejected holds nothing", rejectedHoldsNothing},
}

// Check runs all checks on a history.
func Check(h History, j Journal, l Limits) Report {
	checks := verdicts
	if l.Timing != nil {
		checks = slices.Concat(checks, timingVerdicts)
	}
	if len(h.Requests) > 0 {
		checks = slices.Concat(checks, httpVerdicts)
	}
	if slices.ContainsFunc(h.Ops, func(op Op) bool { return op.changesLimit() }) {
		checks = slices.Concat(checks, []verdict{limitVerdict})
	}
	return judge(h, j, l, checks...)
}

// Enough checks that enough calls succeeded for the run to be conclusive.
func Enough(h History, l Limits) Report { return judge(h, nil, l, verdicts[0]) }

// Genuine checks that every lock in a response was requested earlier, with that name and owner.
// With a journal, it also checks that the log granted the lock before the response was received.
func Genuine(h History, j Journal, l Limits) Report { return judge(h, j, l, verdicts[1]) }

// TokensRise checks that tokens are unique, and that each grant's token is higher than every token
// observed before its acquire began.
func TokensRise(h History, l Limits) Report { return judge(h, nil, l, verdicts[2]) }

// Exclusion checks that the clients that believe they hold a semaphore at the same time never
// exceed the smallest of their permit limits. For example, two exclusive locks must not overlap. A
// lock with a minimum hold time counts until that time has passed, even after it is released.
func Exclusion(h History, l Limits) Report { return judge(h, nil, l, verdicts[3]) }

// NothingLost checks that an acknowledged lock lasts until it is released or could have expired.
// With a journal, it also checks that the log contains the grant.
func NothingLost(h History, j Journal, l Limits) Report { return judge(h, j, l, verdicts[4]) }

// ToldInTime checks that a client that loses a lock learns of it by its deadline, and before
// another client's acquire succeeds.
func ToldInTime(h History, l Limits) Report { return judge(h, nil, l, verdicts[5]) }

// FIFO checks that a request made after another client was notified of its queue position is served
// after that client, even if permits were free earlier.
//
// The journal shows which clients left the queue. Without a journal, FIFO ignores clients whose
// position ever increased, because they must have left and rejoined. It may then report a false
// positive if a client left and rejoined without that sign.
func FIFO(h History, j Journal, l Limits) Report { return judge(h, j, l, verdicts[6]) }

// Linearizable checks that, for each semaphore, one order of all calls explains all responses. The
// package documentation describes the model.
func Linearizable(h History, j Journal, l Limits) Report { return judge(h, j, l, verdicts[7]) }

// ByTheLog checks the log itself, and requires a journal. It checks that:
//
//   - no lock lasts longer than requested or is reclaimed before its deadline;
//   - no expired lock remains for long while a client waits for it;
//   - no grant exceeds a permit limit, or an operator's limit unless it runs alone on a name that is not paused;
//   - the state has the limits that the log has set, and no duplicate changes one;
//   - a released lock lasts for its minimum hold time, and no longer;
//   - a renewal gives a whole TTL, and succeeds until the lock's cutoff and never after it;
//   - a multi-lock holds all of its names or none, with one deadline, which a revocation does not change;
//   - queues are in the order of arrival, and their heads wait only for holders, older requests and limits;
//   - a waiting multi-lock is in one queue, and has reserved the names before it within their limits;
//   - no waiter disappears from a queue;
//   - no request is admitted beyond a quota, counting each name of a multi-lock;
//   - no successful release returns "not held".
func ByTheLog(h History, j Journal, l Limits) Report { return judge(h, j, l, verdicts[8]) }

// Slots checks that each holder has one slot per permit that it takes, that all its slots are below
// its permit limit, and that no two holders have the same slot at the same time.
func Slots(h History, l Limits) Report { return judge(h, nil, l, verdicts[9]) }

// Cutoffs checks revocation and the maximum hold time. No renewal succeeds once a response has shown that
// renewals have ended, and none is rejected before the cutoff. A renewal reports an earlier revocation.
// A lock handle is signaled by its maximum hold time, and never without a reason.
func Cutoffs(h History, l Limits) Report { return judge(h, nil, l, verdicts[10]) }

func judge(h History, j Journal, l Limits, by ...verdict) Report {
	e := newEvidence(h, j, l)
	r := Report{Ops: len(h.Ops), Answered: e.answered, Holds: len(h.Holds), Semaphores: len(e.semaphores)}
	if e.log != nil {
		r.Coverage = e.log.coverage
	}
	for _, text := range e.flaws {
		r.Undecided = append(r.Undecided, Note{"recording", text})
	}
	for _, v := range by {
		f := v.judge(e)
		for _, found := range f.violations {
			found.Verdict = v.name
			slices.Sort(found.Ops)
			found.Ops = slices.Compact(found.Ops)
			r.Violations = append(r.Violations, found)
		}
		if f.skipped != "" {
			r.Skipped = append(r.Skipped, Note{v.name, f.skipped})
		}
	}
	return r
}

func enoughCalls(e *evidence) (f finding) {
	if e.answered < e.limits.MinOps {
		f.add(Violation{Text: fmt.Sprintf(
			"inconclusive run: %d calls succeeded, want at least %d", e.answered, e.limits.MinOps)})
	}
	return f
}
