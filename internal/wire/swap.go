package wire

import (
	"slices"
	"time"

	"github.com/semanode/sema"
)

// MaxSwapSteps is the maximum number of names in a [SwapRequest].
const MaxSwapSteps = 16

// NoTTL is the TTL, and the time left, of a lock that never expires.
const NoTTL time.Duration = -1

// NeverExpires reports whether info describes a lock without a TTL, which only a Swap can create. It does not use the
// token, which is hidden from callers without the read permission.
func NeverExpires(info sema.Info) bool {
	return info.Timeout == 0 && info.ExpiresAt.IsZero() && !info.CreatedAt.IsZero() && info.WaitingFor() == ""
}

// SwapRequest is a compare-and-swap on up to MaxSwapSteps different names. Each name is a lock of its own,
// with its own token.
type SwapRequest struct {
	Steps []SwapStep
	// Attempt, Retry and Account are as in [AcquireRequest]. The client's Backend allocates a missing Attempt.
	Attempt sema.Attempt
	Retry   bool
	Account *Account
}

// Validate checks the request and returns its first error.
func (r SwapRequest) Validate() error {
	if len(r.Steps) == 0 || len(r.Steps) > MaxSwapSteps {
		return invalidInt("steps", len(r.Steps), "1 to 16")
	}
	for i := range r.Steps {
		step := &r.Steps[i]
		if err := step.validate(); err != nil {
			return err
		}
		if slices.ContainsFunc(r.Steps[:i], func(earlier SwapStep) bool { return earlier.Name == step.Name }) {
			return &sema.InvalidError{Field: "name", Value: step.Name, Limit: "different from the names of the other steps"}
		}
	}
	return ValidateAttempt(r.Attempt)
}

func (s *SwapStep) validate() error {
	switch {
	case s.Action > SwapEnd:
		return invalidInt("action", int(s.Action), "0 to 3")
	case s.Token == 0 && (s.Action == SwapSetTTL || s.Action == SwapEnd):
		return &sema.InvalidError{Field: "token", Value: "0", Limit: "the token of the lock to change"}
	case (s.Action == SwapGrant || s.Action == SwapSetTTL) && s.TTL <= 0 && s.TTL != NoTTL:
		return &sema.InvalidError{Field: "ttl", Value: s.TTL.String(), Limit: "positive, or -1ns for no TTL"}
	case s.Action == SwapGrant || s.Owner != "": // an unused owner is still encoded
		return sema.Validate(s.Name, s.Owner, sema.MinTimeout) // the TTL limits of an acquire do not apply
	}
	return sema.ValidateName(s.Name)
}

// SwapStep is the condition and the action for one name.
type SwapStep struct {
	Name string
	// Token is the expected [KeyState].Token. Deadline, if not 0, is the expected KeyState.Deadline.
	// ReservedToken matches every Native name, because a caller without the read permission sees no other token.
	Token    uint64
	Deadline int64
	Action   SwapAction
	Owner    string        // SwapGrant
	TTL      time.Duration // SwapGrant, SwapSetTTL: positive, or NoTTL
}

// SwapAction is what a [SwapStep] does. Only SwapCheck is possible on a name that is [KeyState].Native; any
// other action makes the check fail, whatever the caller's permissions.
type SwapAction uint8

// The actions of a [SwapStep].
const (
	SwapCheck  SwapAction = iota // change nothing
	SwapGrant                    // create a lock with a new token, replacing the expected one without a handoff
	SwapSetTTL                   // make the expected lock expire TTL from now, which may be sooner
	SwapEnd                      // release the expected lock
)

// SwapResult is the response to a [SwapRequest].
type SwapResult struct {
	// Applied is true if all conditions held and all actions were taken. Otherwise none was.
	Applied bool
	// Keys holds the state of each step's name after the command. For a repeated attempt, Applied is the
	// original outcome and Keys is the current state.
	Keys []KeyState
}

// ReservedToken is the [KeyState].Token of a name that has waiters or reservations but no holder. It also
// replaces the token of a native lock that the caller may not read.
const ReservedToken = ^uint64(0)

// KeyState is the state of one name. The zero value means that the name is free.
type KeyState struct {
	Token    uint64        // of the oldest holder, or ReservedToken
	Owner    string        // of the oldest holder or reservation
	Deadline int64         // in cluster time; it serves only as a SwapStep.Deadline, and is not 0 for a held name
	Left     time.Duration // until the deadline, or NoTTL
	Native   bool          // the name is held or reserved by something other than a Swap
}
