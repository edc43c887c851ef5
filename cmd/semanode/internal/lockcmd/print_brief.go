package lockcmd

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cmd/semanode/internal/output"
	"github.com/semanode/sema/internal/wire"
)

// printBriefList prints the list for a terminal, with one row for each lock.
func printBriefList(p output.Printer, locks []description, now time.Time) error {
	t := p.Table()
	t.Row("NAME", "OWNER", "TOKEN", "HELD", "WAITING", "STATE")
	for _, s := range locks {
		holder := s.shownHolder()
		owner := holder.Owner
		if others := s.holding() - 1; others > 0 {
			owner += fmt.Sprintf(" +%d", others)
		}
		var token, held string
		if holder.Token != 0 {
			token = strconv.FormatUint(holder.Token, 10)
		}
		if isActive(holder) {
			held = output.Age(now.Sub(holder.CreatedAt))
		}
		t.Row(s.info.Name, owner, token, held, s.briefQueue(now), s.withLimit(s.briefState(holder)))
	}
	return t.FlushFitted(output.Fit{Shorten: "OWNER", Optional: []string{"TOKEN"}})
}

// shownHolder returns the holder that represents the lock. It prefers one that is still active.
func (s description) shownHolder() sema.Info {
	if i := slices.IndexFunc(s.holders, isActive); i >= 0 && !isActive(s.info) {
		return s.holders[i]
	}
	return s.info
}

// isActive reports whether h holds a lock that has neither expired nor been released.
func isActive(h sema.Info) bool {
	return h.Token != 0 && !h.Expired && !h.Sharing().Finished
}

// briefQueue returns the number of waiters and how long the first has waited, such as "14, 3m55s".
func (s description) briefQueue(now time.Time) string {
	switch {
	case s.info.Waiting == 0:
		return ""
	case len(s.line) == 0:
		return strconv.Itoa(s.info.Waiting)
	}
	return fmt.Sprintf("%d, %s", s.info.Waiting, output.Age(now.Sub(s.line[0].Since)))
}

// withLimit adds the lock's limit, if it has one, to a state.
func (s description) withLimit(state string) string {
	limit := s.info.Limit()
	if limit == nil {
		return state
	}
	return strings.TrimPrefix(state+", "+output.LimitState(limit.Permits), ", ")
}

// briefState returns the most urgent fact about the lock and the holder that represents it, or "".
func (s description) briefState(holder sema.Info) string {
	switch {
	case s.deadlocked:
		return "deadlock?"
	case holder.Token == 0 && isPause(s.info.Limit()):
		return ""
	case holder.Token == 0:
		return "reserved"
	case holder.Expired:
		return "expired"
	case holder.Sharing().Finished:
		return "finished"
	case holder.Cutoff().Reason == sema.Revoked:
		return "revoked"
	case wire.NeverExpires(holder):
		return "no TTL"
	case s.permitUsage() != "":
		return s.permitUsage()
	case holder.Sharing().Terms.Shared:
		return "shared"
	case len(holder.Parts()) > 1:
		return "multi-lock"
	}
	return ""
}
