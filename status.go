package sema

import "fmt"

// Status is the result of an acquire. The numeric values are part of the API and do not change.
type Status uint8

const (
	// Acquired means that the caller now holds the semaphore. Info.Token is its fencing token.
	Acquired Status = 1
	// ReleasedInTheMeanTime means that the request found an expired lock, which was gone by the time
	// the cluster applied the request. The caller does not hold the semaphore and should retry
	// immediately.
	ReleasedInTheMeanTime Status = 2
	// OwnedBySomeoneElse means that another client holds the semaphore. Info describes that client's
	// lock.
	OwnedBySomeoneElse Status = 3
	// ForcedReleased means that this call reclaimed an expired lock, which Info describes. Its holder
	// most likely died while working. The semaphore is now free, or was granted to the first waiter in
	// its queue. The caller does not hold it and should retry immediately. If the request for a
	// multi-lock had to be sent again, Info has only the status and the request's name.
	ForcedReleased Status = 4
)

var statusTexts = [...]string{
	Acquired:              "ACQUIRED",
	ReleasedInTheMeanTime: "RELEASED_IN_THE_MEAN_TIME",
	OwnedBySomeoneElse:    "OWNED_BY_SOMEONE_ELSE",
	ForcedReleased:        "FORCED_RELEASED",
}

// String returns the name of the status, such as "ACQUIRED", or "Status(n)" for an unknown value.
func (s Status) String() string {
	if !s.Valid() {
		return fmt.Sprintf("Status(%d)", uint8(s))
	}
	return statusTexts[s]
}

// Valid reports whether s is one of the four statuses.
func (s Status) Valid() bool { return s >= Acquired && s <= ForcedReleased }

// ParseStatus is the inverse of [Status.String]. It returns [ErrInvalid] if text is not the name of
// one of the four statuses.
func ParseStatus(text string) (Status, error) {
	for s := Acquired; s <= ForcedReleased; s++ {
		if statusTexts[s] == text {
			return s, nil
		}
	}
	return 0, &InvalidError{Field: "status", Value: clip(text),
		Limit: "ACQUIRED, RELEASED_IN_THE_MEAN_TIME, OWNED_BY_SOMEONE_ELSE or FORCED_RELEASED"}
}

// MarshalText implements encoding.TextMarshaler.
func (s Status) MarshalText() ([]byte, error) {
	if !s.Valid() {
		return nil, &InvalidError{Field: "status", Value: s.String(), Limit: "1 to 4"}
	}
	return []byte(s.String()), nil
}

// UnmarshalText implements encoding.TextUnmarshaler.
func (s *Status) UnmarshalText(text []byte) error {
	parsed, err := ParseStatus(string(text))
	if err != nil {
		return err
	}
	*s = parsed
	return nil
}
