// Package ratelimit limits the rate of log lines that remote peers can trigger, for example by
// connecting repeatedly.
package ratelimit

import (
	"sync"
	"time"
)

// Limiter is a token bucket: it allows burst lines at once, and then one per interval. The zero value
// allows nothing. It is safe for concurrent use.
type Limiter struct {
	interval time.Duration
	burst    int

	mu         sync.Mutex
	tokens     int // lines that are allowed now
	refilled   time.Time
	suppressed int // lines suppressed since the last allowed one
}

// New returns a Limiter.
func New(every time.Duration, burst int) *Limiter {
	return &Limiter{interval: every, burst: burst, tokens: burst, refilled: time.Now()}
}

// Allow reports whether a line may be logged, and how many were suppressed since the last one. The line
// should include that number.
func (l *Limiter) Allow() (suppressed int, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.interval > 0 {
		if n := time.Since(l.refilled) / l.interval; n > 0 {
			l.tokens = int(min(n+time.Duration(l.tokens), time.Duration(l.burst)))
			l.refilled = time.Now()
		}
	}
	if l.tokens == 0 {
		l.suppressed++
		return 0, false
	}
	l.tokens--
	suppressed = l.suppressed
	l.suppressed = 0
	return suppressed, true
}
