package sema

import (
	"strconv"
	"time"
)

// Cutoff describes when the cluster stops renewing a lock, because the lock has a maximum hold time or
// was revoked. A cutoff never shortens a lease: the lock lasts until its holder releases it or the TTL
// of its last renewal has passed. The zero value means that the lock can be renewed indefinitely.
type Cutoff struct {
	Reason CutoffReason
	// At is when renewals end, in wall-clock time (UTC). It is for display only.
	At time.Time
	// In is the cluster time that was left when the response was created. It is 0 once renewals have
	// ended.
	In time.Duration
}

// CutoffReason is the reason for a [Cutoff]. The zero value means that there is none.
type CutoffReason uint8

// The reasons for a cutoff. A revoked lock reports Revoked even if it also has a maximum hold time.
const (
	MaxHoldTime CutoffReason = 1 // the lock was acquired with Terms.AtMost
	Revoked     CutoffReason = 2 // an administrator has asked the holder to stop
)

// String returns "none", "maximum" or "revoked".
func (r CutoffReason) String() string {
	switch r {
	case 0:
		return "none"
	case MaxHoldTime:
		return "maximum"
	case Revoked:
		return "revoked"
	}
	return "CutoffReason(" + strconv.Itoa(int(r)) + ")"
}

// Err returns the cause with which a holder's work is stopped: [ErrMaxHoldTime], [ErrRevoked], or nil
// if there is no cutoff.
func (r CutoffReason) Err() error {
	switch r {
	case 0:
		return nil
	case MaxHoldTime:
		return ErrMaxHoldTime
	}
	return ErrRevoked
}

// CutoffError is returned for a renewal after the lock's [Cutoff]. It matches [ErrNotHeld] and the
// result of Reason.Err. The lock remains with its holder until its current lease ends, so the holder
// should stop its work and then release it.
type CutoffError struct {
	Reason CutoffReason
}

func (e *CutoffError) Error() string {
	if e.Reason == MaxHoldTime {
		return "renewal rejected: the lock has reached its maximum hold time"
	}
	return "renewal rejected: the lock was revoked"
}

// Is reports whether target is [ErrNotHeld].
func (e *CutoffError) Is(target error) bool { return target == ErrNotHeld }

// Unwrap returns the result of Reason.Err.
func (e *CutoffError) Unwrap() error { return e.Reason.Err() }

// Cutoff returns when renewals of the lock end, or the zero value if they do not.
func (i Info) Cutoff() Cutoff { return i.loadDetails().cutoff }

// SetCutoff sets the value that Cutoff returns. It is intended for transport implementations.
func (i *Info) SetCutoff(c Cutoff) {
	d := i.loadDetails()
	d.cutoff = c
	i.storeDetails(d)
}
