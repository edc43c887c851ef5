package lockcmd

import (
	"fmt"
	"strings"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cmd/semanode/internal/output"
	"github.com/semanode/sema/internal/lib/text/shellquote"
)

// isPause reports whether a name with this limit, which may be nil, is paused.
func isPause(limit *sema.Limit) bool { return limit != nil && limit.Permits == 0 }

// withoutPause removes the reservation by which a node represents a pause, from a list of reservations and from their
// total. Text output shows the limit instead.
func withoutPause(limit *sema.Limit, reservations []sema.Reservation, total int) ([]sema.Reservation, int) {
	if !isPause(limit) {
		return reservations, total
	}
	if len(reservations) > 0 { // the pause is always the first
		reservations = reservations[1:]
	}
	return reservations, max(0, total-1)
}

// resumeHint explains to a user who tries to free a paused name how to end the pause.
func resumeHint(p output.Printer, info sema.Info) string {
	args := shellquote.Quote(info.Name) + " --clear"
	if strings.HasPrefix(info.Name, "-") {
		args = "--clear -- " + shellquote.Quote(info.Name)
	}
	return fmt.Sprintf("%q is %s; to resume it, run: semanode limit %s", info.Name, output.Limit(p, *info.Limit()), args)
}
