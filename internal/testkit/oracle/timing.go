package oracle

import (
	"fmt"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
)

// Timing describes when the cluster was healthy, for the checks of [Timely]. Its periods may omit
// healthy time, which makes the checks more lenient, but must not include any other time.
type Timing struct {
	// Leaders lists the periods with a working leader, in ascending order and without overlaps.
	Leaders []Leadership
	// CrashLoss is how much of a term may not count against TTLs if the term does not end in an orderly
	// transfer.
	CrashLoss time.Duration
	// Slack is how long a lock may remain unavailable after its TTL has passed.
	Slack time.Duration
	// Reachable lists the periods in which a client could reach a working leader.
	Reachable []Reachability
	// Leaderless lists, by node ID, the periods in which a client could reach that node while it was
	// running and had no leader. Their Limit applies to HTTP waits that have an attempt.
	Leaderless map[string][]Reachability
	// MaxBackoff is a client's longest pause between tries. It is added to the limit of a call that has
	// already been pending for longer than that when a leader becomes reachable.
	MaxBackoff time.Duration
	// Faults lists the faults during the run. They are used only in the text of violations.
	Faults []Period
}

// Leadership is a period in which one leader could commit entries. A term may have several.
type Leadership struct {
	From, To time.Duration
	Term     uint64
	Orderly  bool // the period ended with an orderly transfer of leadership
}

// Reachability is a period in which the clients on one machine could reach a working leader. The
// periods of a machine must be in ascending order and must not overlap.
type Reachability struct {
	From, To time.Duration
	Machine  string        // the part of Op.Client and Hold.Client before the first "-"
	Limit    time.Duration // how long a call may take during this period
}

// timingVerdicts are the checks that need Limits.Timing.
var timingVerdicts = []verdict{{"expires in time", expiresInTime}, {"responds in time", respondsInTime},
	{"renewed in time", renewedInTime}, {"grant delivered", grantDelivered}}

// Timely checks the guarantees that apply while the cluster is healthy, as described by l.Timing:
//
//   - An exclusive lock that is not renewed blocks no acquire after leaders have worked for its TTL or
//     minimum hold time, unless its name is paused. This check requires a journal.
//   - A call that does not wait in a queue completes within the limit, and without an unexpected error.
//   - A client does not lose a lock because its renewals are late.
//   - A waiter that was granted a lock is notified within the limit of a call. This check requires a journal.
func Timely(h History, j Journal, l Limits) Report {
	if l.Timing == nil {
		l.Timing = new(Timing)
	}
	return judge(h, j, l, timingVerdicts...)
}

// leaderTime is a list of periods that must count against TTLs, in ascending order.
type leaderTime []Leadership

// countedTime returns the periods with a working leader, without the time that crashes may lose.
func (t *Timing) countedTime() leaderTime {
	counted := slices.Clone(t.Leaders)
	var loss time.Duration
	for i := len(counted) - 1; i >= 0; i-- {
		p := &counted[i]
		if lastOfTerm := i == len(counted)-1 || counted[i+1].Term != p.Term; lastOfTerm {
			loss = t.CrashLoss
			if p.Orderly {
				loss = 0
			}
		}
		cut := min(loss, p.To-p.From)
		p.To -= cut
		loss -= cut
	}
	return counted
}

// between returns the total length of the periods within an interval.
func (l leaderTime) between(from, to time.Duration) (sum time.Duration) {
	for _, p := range l[sort.Search(len(l), func(i int) bool { return l[i].To > from }):] {
		if p.From >= to {
			break
		}
		sum += max(0, min(p.To, to)-max(p.From, from))
	}
	return sum
}

// mayFollowPause reports whether a call overlaps an interruption within one term, or the slack after it. The leader may
// have been paused, and then expires nothing for a while, not even locks whose TTL had passed before.
func (t *Timing) mayFollowPause(op *Op) bool {
	for i := 1; i < len(t.Leaders); i++ {
		if before, p := t.Leaders[i-1], t.Leaders[i]; before.Term == p.Term && op.End >= before.To && op.Start <= p.From+t.Slack {
			return true
		}
	}
	return false
}

// slowStart is the period between the first two entries of a term.
type slowStart struct {
	Period
	term uint64
}

// slowStarts returns the periods between the first two entries of a term that are long enough for its leader to treat
// them as a pause. A leader writes its second entry only after the first has committed.
func slowStarts(j Journal) (periods []slowStart) {
	const longestWithoutPause = fsm.Time(1100 * time.Millisecond) // ClockTick plus pauseLimit in package leader
	for i := 1; i < len(j); i++ {
		first, second := j[i-1], j[i]
		beginsTerm := i == 1 || j[i-2].Term != first.Term
		slow := second.Batch.Stamp.Clock-first.Batch.Stamp.Clock > longestWithoutPause
		if beginsTerm && second.Term == first.Term && slow {
			periods = append(periods, slowStart{Period{From: first.At, To: second.At}, first.Term})
		}
	}
	return periods
}

// followsSlowStart reports whether a call overlaps one of the [slowStarts], or the slack after it. A leader that writes
// nothing leaves the same gap in the log, so a slow start ends no later than the start of the leadership.
func (e *evidence) followsSlowStart(op *Op) bool {
	timing := e.limits.Timing
	return slices.ContainsFunc(e.log.slowStarts, func(start slowStart) bool {
		end := start.To
		if i := slices.IndexFunc(timing.Leaders, func(l Leadership) bool { return l.Term == start.term }); i >= 0 {
			end = min(end, timing.Leaders[i].From)
		}
		return op.End >= start.From && op.Start <= end+timing.Slack
	})
}

// expiresInTime reports each lock that blocked an acquire after it had to be available.
func expiresInTime(e *evidence) (f finding) {
	if e.log == nil {
		return finding{skipped: "a journal is needed to determine when locks were last renewed"}
	}
	timing := e.limits.Timing
	counted := timing.countedTime()
	expired := map[nameAt]uint64{} // the token that the leader reclaimed
	for token, end := range e.log.ended {
		if h := e.log.holds[token]; h != nil && end.by == fsm.Expire {
			for _, p := range h.parts {
				expired[nameAt{p.name, end.entry.Index}] = token
			}
		}
	}
	reported := map[uint64]bool{}
	for i := range e.history.Ops {
		op := &e.history.Ops[i]
		token := op.shownToken() // the lock that blocked op
		at := op.Start           // a time at which it did
		switch {
		case op.multi(): // another of its names may have blocked it
			continue
		case op.Kind == Acquire && op.Outcome == OK && op.Info.Status == sema.OwnedBySomeoneElse:
			if timing.mayFollowPause(op) || e.followsSlowStart(op) {
				continue
			}
		case op.Kind == Wait && op.acquired() != 0 && len(op.Places) > 0 && e.stayed(op):
			entry := e.log.grants[token].entry
			token = expired[nameAt{op.Name, entry.Index}]
			at = entry.At
			if counted.between(op.Places[0].At, at) <= timing.Slack {
				continue
			}
		default:
			continue
		}
		h := e.log.holds[token]
		if h == nil || !h.terms(op.Name).Exclusive() || reported[token] {
			continue
		}
		// A pause blocks the acquire anyway, so the lock need not be reclaimed until it has ended.
		if resumed := e.log.operator.lastPauseEnd(op.Name, op.End); resumed > 0 && counted.between(resumed, at) <= timing.Slack {
			continue
		}
		last := h.lastLease(op.End)
		if led := counted.between(last.from, at); led > last.length+timing.Slack {
			reported[token] = true
			f.add(newViolation(fmt.Sprintf(
				"token %d of %q was valid for %v from %s, but still blocked %s at %s, after leaders had worked for %v; the slack is %v",
				token, op.Name, last.length, clock(last.from), op.Client, clock(at), led, timing.Slack),
				[]*Op{op}, e.log.describe(token)...))
		}
	}
	return f
}

// nameAt identifies the effects of one log entry on one name.
type nameAt struct {
	name  string
	index uint64
}

// lastLease returns the latest lease of the lock that was stored by the given time, or its first.
func (h *loggedHold) lastLease(at time.Duration) lease {
	after := sort.Search(len(h.leases), func(i int) bool { return h.leases[i].from > at })
	return h.leases[max(0, after-1)]
}

// reachability indexes periods by machine.
type reachability map[string][]Reachability

func byMachine(periods []Reachability) reachability {
	r := reachability{}
	for _, p := range periods {
		r[p.Machine] = append(r[p.Machine], p)
	}
	return r
}

// during returns the periods of a client's machine that overlap an interval.
func (r reachability) during(client string, from, to time.Duration) []Reachability {
	machine, _, _ := strings.Cut(client, "-")
	all := r[machine]
	all = all[sort.Search(len(all), func(i int) bool { return all[i].To >= from }):]
	return all[:sort.Search(len(all), func(i int) bool { return all[i].From > to })]
}

// respondsInTime reports the calls that were slow or failed while their client could reach a leader.
func respondsInTime(e *evidence) (f finding) {
	timing := e.limits.Timing
	reachable := byMachine(timing.Reachable)
	for i := range e.history.Ops {
		op := &e.history.Ops[i]
		if op.Kind == Wait || op.Outcome == Pending {
			continue
		}
		for _, p := range reachable.during(op.Client, op.Start, op.End) {
			limit := p.Limit
			early := e.log != nil && op.Start < e.log.levelAt[op.level()]
			if early { // a cluster rejects newer features until it has raised its feature level
				p.From = max(p.From, e.log.levelAt[op.level()])
			}
			if early || p.From-op.Start > timing.MaxBackoff {
				limit += timing.MaxBackoff
			}
			var text string
			switch took := min(op.End, p.To) - max(op.Start, p.From); {
			case took > limit:
				text = fmt.Sprintf("a call of %s was pending for %v; the limit is %v", op.Client, took, limit)
			case e.failedUnexpectedly(op) && op.Start > p.From+p.Limit && op.End < p.To && took < op.Patience:
				text = fmt.Sprintf("a call of %s failed before its deadline", op.Client)
			default:
				continue
			}
			text += fmt.Sprintf(", and %s could reach a working leader from %s to %s", p.Machine, clock(p.From), clock(p.To))
			f.add(newViolation(text, []*Op{op}, timing.faultsNear(op.Start, op.End)...))
		}
	}
	return f.summarized()
}

// failedUnexpectedly reports whether the op returned an error that a healthy cluster does not explain.
func (e *evidence) failedUnexpectedly(op *Op) bool {
	return op.Class == Other && !op.closed() && !e.overQuota(op) && !e.lostBeforeRetry(op)
}

// lostBeforeRetry reports whether an acquire got the HTTP code ATTEMPT_FINISHED because its lock had been granted and
// had ended. A release by attempt does not count, because the caller was still waiting for the lock.
func (e *evidence) lostBeforeRetry(op *Op) bool {
	if e.log == nil || !strings.Contains(op.Err, "ATTEMPT_FINISHED") {
		return false
	}
	lost := func(token uint64) bool { return e.log.lostBy(token, op.End) && !e.log.lost[token].byAttempt }
	return slices.ContainsFunc(e.log.grantedTo[requester{op.Name, op.Owner}], lost)
}

// overQuota reports whether an acquire was rejected by a quota, in a cluster that has quotas.
func (e *evidence) overQuota(op *Op) bool {
	return e.log != nil && e.log.quotas.limited && op.acquires() && strings.Contains(op.Err, "limit reached")
}

// closed reports whether the call failed because its client, or the node that contained it, was closed.
func (o *Op) closed() bool { return strings.Contains(o.Err, sema.ErrClosed.Error()) }

// renewedInTime reports the lock handles that reached their deadline although their client could
// reach a leader for a whole TTL. It ignores TTLs that are too short to outlast two slow calls.
func renewedInTime(e *evidence) (f finding) {
	timing := e.limits.Timing
	reachable := byMachine(timing.Reachable)
	for _, s := range e.semaphores {
		for _, h := range s.holds {
			g := s.byToken[h.Token]
			if !h.Lost || g.releasedBy(h.Until) {
				continue
			}
			from := h.Until - g.timeout
			for _, p := range reachable.during(h.Client, from, h.Until) {
				if g.timeout >= 2*p.Limit && p.From <= from && h.Until <= p.To {
					f.add(newViolation(fmt.Sprintf("%s lost %q, token %d, with a TTL of %v at %s, "+
						"although %s could reach a working leader from %s to %s",
						h.Client, h.Name, h.Token, g.timeout, clock(h.Until), p.Machine, clock(p.From), clock(p.To)),
						[]*Op{e.ops[h.Op]}, timing.faultsNear(from, h.Until)...))
				}
			}
		}
	}
	return f.summarized()
}

// faultsNear describes the faults during an interval and in the 10 s before it.
func (t *Timing) faultsNear(from, to time.Duration) []string {
	return Period{From: from - 10*time.Second, To: to}.describeOverlapping(t.Faults)
}
