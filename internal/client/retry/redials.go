package retry

import "time"

// All clients use these values. See "Rejected credentials" in docs/internals/client-policy.md.
const (
	redialBurst    = 4
	redialInterval = 5 * time.Second
)

// RedialBudget is a token bucket for the connections to one endpoint that replace rejected ones. The zero value is full.
// It is not safe for concurrent use.
type RedialBudget struct {
	fullAt time.Time
}

// Take reports whether the budget allows a new connection, and if so counts it.
func (b *RedialBudget) Take(now time.Time) bool {
	refill := max(b.fullAt.Sub(now), 0) + redialInterval
	if refill > redialBurst*redialInterval {
		return false
	}
	b.fullAt = now.Add(refill)
	return true
}
