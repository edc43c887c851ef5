package oracle

import (
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
)

// floorCheck checks that clock tokens keep up with a sixteenth of the wall clock. Otherwise a cluster that loses the end
// of its log would grant them again.
type floorCheck struct {
	applies bool   // the state has clock tokens, at the feature level of their floor
	entry   uint64 // the index of the latest entry

	// The lead of a token is its distance from a sixteenth of its time. It is smallest at the first grant.
	firstEntry uint64 // the index of the entry with that grant, or 0
	firstLead  int64
}

// ignoredStep is the rise of the floor in 400 days. The state machine takes a larger step for a wrong clock.
const ignoredStep = int64(400 * 24 * time.Hour / time.Microsecond / 16)

// advance is called with the state after each entry, before the entry's grants are checked.
func (f *floorCheck) advance(e Entry, after *fsm.Machine) {
	f.applies = after.ClockTokens() && after.Level() >= fsm.LevelFloor
	f.entry = e.Index
}

func (f *floorCheck) grant(info sema.Info, report reporter) {
	if !f.applies {
		return
	}
	lead := int64(info.Token) - info.CreatedAt.UnixMicro()/16
	switch lag := f.firstLead - lead; {
	case f.firstEntry == 0:
		f.firstEntry = f.entry
		f.firstLead = lead
	case f.firstEntry == f.entry: // the grants of one entry are not reported in the order of their tokens
		f.firstLead = min(f.firstLead, lead)
	case lag > 0 && lag < ignoredStep:
		report("token %d of %q is %d below the floor that follows the clock", info.Token, info.Name, lag)
	}
}
