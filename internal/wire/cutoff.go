package wire

import (
	"errors"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/wire/semav1"
)

// reasonFromWire treats an unknown reason as a revocation, so that the holder stops its work.
func reasonFromWire(r semav1.CutoffReason) sema.CutoffReason {
	switch r {
	case semav1.CutoffReason_CUTOFF_REASON_UNSPECIFIED:
		return 0
	case semav1.CutoffReason_CUTOFF_REASON_MAXIMUM:
		return sema.MaxHoldTime
	}
	return sema.Revoked
}

// reasonOf returns the reason of the [sema.CutoffError] in err, if there is one.
func reasonOf(err error) semav1.CutoffReason {
	if cutoff, ok := errors.AsType[*sema.CutoffError](err); ok {
		return semav1.CutoffReason(cutoff.Reason)
	}
	return semav1.CutoffReason_CUTOFF_REASON_UNSPECIFIED
}

func cutoffToWire(c sema.Cutoff) *semav1.Cutoff {
	if c == (sema.Cutoff{}) {
		return nil
	}
	return &semav1.Cutoff{Reason: semav1.CutoffReason(c.Reason), At: timeToWire(c.At), RenewableFor: optionalDuration(c.In)}
}

func cutoffFromWire(m *semav1.Cutoff) sema.Cutoff {
	return sema.Cutoff{Reason: reasonFromWire(m.GetReason()), At: timeFromWire(m.GetAt()), In: m.GetRenewableFor().AsDuration()}
}
