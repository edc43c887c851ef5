// Package wakeup suspends and wakes goroutines.
package wakeup

import (
	"context"
	"time"
)

// Signal wakes the receiver of c, which has capacity 1, unless a signal is already pending. It never blocks.
func Signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Sleep waits until d has passed or ctx is done. It returns false if ctx is done.
func Sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err() == nil
}
