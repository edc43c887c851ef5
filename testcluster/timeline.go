package testcluster

import (
	"fmt"
	"maps"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/semanode/sema/internal/testkit/gate"
)

// spinDelay delays a call that would otherwise return at once. A loop that ignores its context would stop virtual time
// without it.
const spinDelay = 100 * time.Millisecond

// timeline records the events and the result of a run of [Exercise] or [Simulate]. It is safe for concurrent use.
type timeline struct {
	elapsed func() time.Duration

	mu     sync.Mutex
	events []event
	result ExerciseReport
}

// actor identifies one call of the user's section or program.
type actor struct{ name string }

// event is an entry of a timeline.
type event struct {
	at   time.Duration
	by   *actor // nil for an event of the cluster
	text string
}

func (e event) String() string {
	text := e.text
	if e.by != nil {
		text = e.by.name + " " + text
	}
	return fmt.Sprintf("%9v  %s", e.at.Round(time.Millisecond), text)
}

// addEvent appends an event and returns its index. The caller must hold l.mu.
func (l *timeline) addEvent(by *actor, format string, args ...any) int {
	l.events = append(l.events, event{l.elapsed(), by, fmt.Sprintf(format, args...)})
	return len(l.events) - 1
}

// addEffect counts an effect, appends its event and returns the index. The caller must hold l.mu.
func (l *timeline) addEffect(by *actor, what string, err error) int {
	if err != nil {
		l.result.Refused++
		return l.addEvent(by, "attempts %q, which is rejected: %v", what, err)
	}
	l.result.Accepted++
	return l.addEvent(by, "does %q", what)
}

// record is like addEvent, for a caller that does not hold l.mu.
func (l *timeline) record(by *actor, format string, args ...any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.addEvent(by, format, args...)
}

func (l *timeline) fault(text string) { l.record(nil, "%s", text) }

// pause pauses an actor's machine, and records that.
func (l *timeline) pause(who *actor, machine *gate.Gate, detail string) (resume func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.result.Stalls++
	l.addEvent(who, "is paused %s", detail)
	machine.Shut()
	return machine.Open
}

// guard calls the user's code. It reports code that panics or exits its goroutine, as t.FailNow does.
func (l *timeline) guard(subject string, code func() error) (err error) {
	returned := false
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%s panicked: %v\n%s", subject, p, debug.Stack())
			l.trouble(err)
		} else if !returned {
			l.trouble(fmt.Errorf("%s exited its goroutine, probably through t.FailNow or t.Fatal: return an error instead", subject))
		}
	}()
	err = code()
	returned = true
	return err
}

// trouble records the first few reasons why the run is inconclusive.
func (l *timeline) trouble(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.result.Trouble) < 3 {
		l.result.Trouble = append(l.result.Trouble, err)
	}
}

func (l *timeline) report() ExerciseReport {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.result
}

// conclude returns the report of a finished run. If the run found nothing, checkConclusive decides whether it passes.
func (l *timeline) conclude(n *nemesis, checkConclusive func(ExerciseReport) []error) ExerciseReport {
	report := l.report()
	report.Seed = n.c.Seed()
	report.Faults = map[string]Tally{}
	for name, tally := range n.tallies {
		report.Faults[name] = *tally
	}
	var inconclusive []error
	if report.OK() {
		inconclusive = checkConclusive(report)
	}
	report.Trouble = slices.Concat(report.Trouble, n.errs, inconclusive)
	return report
}

// writeFindings writes the counts of the cluster's faults, the mistakes and the trouble.
func (r ExerciseReport) writeFindings(b *strings.Builder) {
	for _, name := range slices.Sorted(maps.Keys(r.Faults)) {
		if n := r.Faults[name].Proven; n > 0 {
			fmt.Fprintf(b, " %s %d", name, n)
		}
	}
	for _, m := range r.Mistakes {
		fmt.Fprintf(b, "\n\n%s", m)
	}
	for _, err := range r.Trouble {
		fmt.Fprintf(b, "\n\n%v", err)
	}
}
