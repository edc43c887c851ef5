package caller

import (
	"errors"

	"github.com/semanode/sema"
)

// A sendFunc sends all tries of one attempt. With an error, maybeApplied reports whether an earlier try may have taken
// effect.
type sendFunc[Result any] func(sema.Attempt) (result Result, maybeApplied bool, err error)

// atMostOnce sends a request other than an acquire with the given attempt. If that is zero, it allocates one. It replaces
// one that a restored copy of the process has acknowledged, unless the request could then take effect twice.
func atMostOnce[Result any](c *Caller, given sema.Attempt, send sendFunc[Result]) (Result, error) {
	if !given.Client.IsZero() {
		result, _, err := send(given)
		return result, err
	}
	for finished := 1; ; finished++ {
		attempt := c.attempts.Begin()
		result, maybeApplied, err := send(attempt.Attempt)
		attempt.End()
		if !errors.Is(err, sema.ErrAttemptFinished) {
			return result, err
		}
		tryAgain := attempt.RecordFinished(finished)
		if maybeApplied {
			return result, &sema.OutcomeUnknownError{Cause: err}
		}
		if !tryAgain {
			return result, err
		}
	}
}
