package oracle

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/semanode/sema"
)

// clock formats a time of the history.
func clock(d time.Duration) string { return fmt.Sprintf("%.3fs", d.Seconds()) }

// newViolation returns a violation whose text consists of the description, the ops in the order in
// which they began, and further lines.
func newViolation(wrong string, ops []*Op, more ...string) Violation {
	ops = slices.DeleteFunc(slices.Clone(ops), func(op *Op) bool { return op == nil })
	slices.SortStableFunc(ops, func(a, b *Op) int { return cmp.Or(cmp.Compare(a.Start, b.Start), cmp.Compare(a.ID, b.ID)) })
	ops = slices.Compact(ops)
	v := Violation{}
	lines := []string{wrong}
	for _, op := range ops {
		v.Ops = append(v.Ops, op.ID)
		lines = append(lines, op.String())
	}
	v.Text = strings.Join(append(lines, more...), "\n")
	return v
}

// String describes the call in one line.
func (o *Op) String() string {
	when := clock(o.Start) + " to " + clock(o.End)
	if o.Outcome == Pending {
		when = clock(o.Start) + " onward"
	}
	return fmt.Sprintf("%s: %s, call %d: %s -> %s", when, o.Client, o.ID, o.request(), o.response())
}

func (o *Op) request() string {
	text := fmt.Sprintf("%s %q", o.Kind, o.Name)
	switch {
	case o.acquires():
		text += fmt.Sprintf(" as %s for %v", o.Owner, o.Timeout)
		if whole := o.original(); whole.multi() {
			text += fmt.Sprintf(" (a multi-lock of %q and %v)", whole.Name, whole.Terms.Also)
		}
	case o.Kind == SetLimit:
		text += fmt.Sprintf(" to %d as %s", o.Permits, o.Owner)
	case o.Kind == Revoke:
		text += fmt.Sprintf(", token %d, grace %v", o.Token, o.Grace)
	case o.Token != 0:
		text += fmt.Sprintf(", token %d", o.Token)
	}
	if len(o.Places) > 0 {
		text += fmt.Sprintf(" (queue position %d at %s)", o.Places[0].Position, clock(o.Places[0].At))
	}
	return text
}

func (o *Op) response() string {
	switch {
	case o.Outcome == Pending:
		return "no response yet"
	case o.Outcome == Unknown:
		return "outcome unknown"
	case o.Class == NotHeld:
		return "not held"
	case o.Class == NotFound:
		return "not found"
	case o.Outcome == Failed && o.original().Outcome == OK:
		return o.whole.response()
	case o.Outcome == Failed:
		return "failed: " + cmp.Or(o.Err, "no reason given")
	case o.Info.Token == 0 && !o.Info.Status.Valid():
		return "done"
	}
	text := fmt.Sprintf("token %d of %s", o.Info.Token, cmp.Or(o.Info.Owner, o.Owner, "somebody"))
	switch {
	case !o.acquires():
		return text
	case o.Info.Status == sema.ReleasedInTheMeanTime:
		return o.Info.Status.String()
	}
	return fmt.Sprintf("%v, %s", o.Info.Status, text)
}

// String describes the lock handle in one line.
func (h *Hold) String() string {
	how := "until it unlocked"
	if h.Lost {
		how = "until it learned that the lock was lost"
	}
	text := fmt.Sprintf("%s to %s: %s, from call %d: a handle of %q, token %d, %s",
		clock(h.From), clock(h.Until), h.Client, h.Op, h.Name, h.Token, how)
	if h.Stopped != 0 {
		text += fmt.Sprintf(", signaled at %s (%v)", clock(h.StoppedAt), h.Stopped)
	}
	if h.Deadline != 0 {
		text += ", deadline " + clock(h.Deadline)
	}
	return text
}
