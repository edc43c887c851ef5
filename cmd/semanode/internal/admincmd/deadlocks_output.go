package admincmd

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/semanode/sema/cmd/semanode/internal/output"
)

const deadlockFix = "fix: stop one job in each deadlock, or run \"semanode revoke NAME\" for its lock.\n" +
	"To prevent this, acquire the names together in one multi-lock (--also).\n"

// text describes the report in full.
func (r deadlockReport) text(p output.Printer) string {
	if r.Deadlocks == nil {
		return "deadlocks: unknown: " + r.Unknown + "\n"
	}
	if len(r.Deadlocks) == 0 {
		return p.Wrap("deadlocks: none suspected among the locks that you may read (detection takes up to 5s)") + "\n"
	}
	var b strings.Builder
	for _, d := range r.Deadlocks {
		fmt.Fprintf(&b, "deadlock: suspected since %s\n", p.Time(d.Since))
		for _, w := range d.Waiters {
			fmt.Fprintf(&b, "  %s waits for %q\n", output.Quote(w.Owner), w.WaitingFor)
			for _, name := range w.Holds {
				switch holder, known := w.HeldBy[name]; {
				case !known:
					fmt.Fprintf(&b, "    while its job holds %q", name)
				case holder != w.Owner:
					fmt.Fprintf(&b, "    under %s, which holds %q", output.Quote(holder), name)
				default:
					fmt.Fprintf(&b, "    and holds %q", name)
				}
				if since, ok := w.HeldSince[name]; ok {
					b.WriteString(", held since " + p.Time(since))
				}
				b.WriteString("\n")
			}
		}
	}
	return b.String() + deadlockFix
}

// summary is like text, but only counts the deadlocks.
func (r deadlockReport) summary(p output.Printer) string {
	if len(r.Deadlocks) == 0 {
		return r.text(p)
	}
	return fmt.Sprintf("deadlocks: %d suspected; run \"semanode deadlocks\" for details\n", len(r.Deadlocks))
}

// printTable prints the deadlocks for a terminal, with one row for each lock that a job holds or waits for.
func (r deadlockReport) printTable(p output.Printer, now time.Time) error {
	t := p.Table()
	t.Row("NAME", "OWNER", "STATE", "HELD", "DEADLOCK", "SUSPECTED")
	for i, d := range r.Deadlocks {
		number := strconv.Itoa(i + 1)
		suspected := output.Age(now.Sub(d.Since)) + " ago"
		for _, w := range d.Waiters {
			for _, name := range w.Holds {
				held := ""
				if since, ok := w.HeldSince[name]; ok {
					held = output.Age(now.Sub(since))
				}
				t.Row(name, w.HeldBy[name], "holding", held, number, suspected)
			}
			t.Row(w.WaitingFor, w.Owner, "waiting", "", number, suspected)
		}
	}
	if err := t.FlushFitted(output.Fit{Shorten: "OWNER", Optional: []string{"SUSPECTED"}}); err != nil {
		return err
	}
	return p.Printf("\n%s", deadlockFix)
}
