package lockcmd

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/cmd/semanode/internal/output"
)

// changeText prints one line for each event that it infers from a change.
type changeText struct {
	output.Printer
	view           client.View
	printedInitial bool                        // the initial state has been printed
	ended          map[string][]sema.EndedHold // by name, until the lock's next state arrives
}

func (t *changeText) print(change sema.Change) error {
	before := map[string]sema.Semaphore{} // previous state of each lock that may have changed
	for _, e := range change.Ended {
		t.ended[e.Name] = append(t.ended[e.Name], e)
		// Held too briefly to appear in the view, so no new state may follow.
		if now := t.view.Get(e.Name); !hasToken(now.Holders, e.Token) {
			before[e.Name] = now
		}
	}
	for _, s := range change.Semaphores {
		before[s.Name] = t.view.Get(s.Name)
	}
	if change.Synced { // a lock that the full state omits is free
		for s := range t.view.All() {
			before[s.Name] = s
		}
		for name := range t.ended {
			before[name] = t.view.Get(name)
		}
	}
	if !t.view.Apply(change) {
		return nil
	}
	if change.Synced {
		for s := range t.view.All() {
			if _, known := before[s.Name]; !known {
				before[s.Name] = sema.Semaphore{}
			}
		}
	}
	var b strings.Builder
	for _, name := range slices.Sorted(maps.Keys(before)) {
		for _, event := range diffEvents(before[name], t.view.Get(name), t.ended[name], t.printedInitial) {
			fmt.Fprintf(&b, "%s  %q %s\n", output.Time(time.Now()), name, event)
		}
		delete(t.ended, name)
	}
	if !t.printedInitial && b.Len() == 0 {
		fmt.Fprintf(&b, "%s  no locks are held\n", output.Time(time.Now()))
	}
	t.printedInitial = true
	return t.Printf("%s", b.String())
}

func hasToken(holders []sema.Info, token uint64) bool {
	return slices.ContainsFunc(holders, func(h sema.Info) bool { return h.Token == token })
}

// diffEvents describes the events that lead from before to after. ended lists the holders that expired
// or were force-released. If isChange is false, after is the initial state, and holders are described
// rather than announced.
func diffEvents(before, after sema.Semaphore, ended []sema.EndedHold, isChange bool) (events []string) {
	for _, e := range ended {
		if e.Forced {
			events = append(events, "force-released: was held by "+output.Quote(e.Owner))
		} else {
			events = append(events, "expired: was held by "+output.Quote(e.Owner))
		}
	}
	if before.Holding > len(before.Holders) || after.Holding > len(after.Holders) { // the list of holders is truncated
		if before.Holding != after.Holding {
			events = append(events, fmt.Sprintf("held by %d clients", after.Holding))
		}
	} else {
		events = append(events, holderEvents(before.Holders, after.Holders, ended, isChange)...)
	}
	if before.Waiting > len(before.Line) || after.Waiting > len(after.Line) {
		if before.Waiting != after.Waiting {
			events = append(events, fmt.Sprintf("%d waiting", after.Waiting))
		}
		return events
	}
	return append(events, queueEvents(before, after)...)
}

// holderEvents describes the releases and acquires.
func holderEvents(before, after []sema.Info, ended []sema.EndedHold, isChange bool) (events []string) {
	for _, h := range before {
		now := slices.IndexFunc(after, func(a sema.Info) bool { return a.Token == h.Token })
		switch {
		case h.Sharing().Finished: // already reported as released
		case now >= 0 && after[now].Sharing().Finished:
			events = append(events, "released by "+output.Quote(h.Owner)+", minimum hold time until "+output.Time(h.ExpiresAt))
		case now < 0 && !slices.ContainsFunc(ended, func(e sema.EndedHold) bool { return e.Token == h.Token }):
			events = append(events, "released by "+output.Quote(h.Owner))
		}
	}
	for _, h := range after {
		if hasToken(before, h.Token) {
			continue
		}
		event := "acquired by " + output.Quote(h.Owner)
		if !isChange {
			event = "held by " + output.Quote(h.Owner) + " since " + output.Time(h.CreatedAt)
		}
		if terms := h.Sharing().Terms; terms != (sema.Terms{}) {
			event += ", " + output.Terms(terms)
		}
		if h.Expired {
			event += ", expired"
		}
		events = append(events, event)
	}
	return events
}

// queueEvents describes the waiters that joined the queue or gave up.
func queueEvents(before, after sema.Semaphore) (events []string) {
	contains := func(line []sema.Ticket, t sema.Ticket) bool {
		return slices.ContainsFunc(line, func(o sema.Ticket) bool { return o.Owner == t.Owner && o.Since.Equal(t.Since) })
	}
	for _, t := range before.Line {
		holds := slices.ContainsFunc(after.Holders, func(h sema.Info) bool { return h.Owner == t.Owner })
		if !contains(after.Line, t) && !holds {
			events = append(events, output.Quote(t.Owner)+" left the queue")
		}
	}
	for _, t := range after.Line {
		if !contains(before.Line, t) {
			events = append(events, fmt.Sprintf("%s is waiting at position %d", output.Quote(t.Owner), t.Position))
		}
	}
	return events
}
