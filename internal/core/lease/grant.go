package lease

import (
	"errors"
	"time"
)

// ErrOtherGrant explains a loss that [OtherGrant] has detected. Callers wrap it together with an error of package sema.
var ErrOtherGrant = errors.New("the lock's token now belongs to another grant (the cluster was probably deleted and created again)")

// OtherGrant reports whether two creation times show that a name and a token no longer identify the grant that was
// acquired. Tokens are unique only within a cluster, whereas a grant's creation time never changes.
//
// It compares whole milliseconds, as the clients in all languages do. A zero time means that a node did not report
// one, which proves nothing.
func OtherGrant(acquired, current time.Time) bool {
	if acquired.IsZero() || current.IsZero() {
		return false
	}
	return acquired.UnixMilli() != current.UnixMilli()
}
