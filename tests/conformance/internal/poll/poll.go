// Package poll waits for conditions that provide no notification.
package poll

import (
	"context"
	"fmt"
	"time"
)

// Patience limits every wait in the suite. It only turns a hang into a failure, so it is far longer than any wait
// should take on a busy machine.
const Patience = 45 * time.Second

const (
	firstInterval = 2 * time.Millisecond
	maxInterval   = 200 * time.Millisecond
)

// Until calls check until it returns nil. If ctx ends or [Patience] runs out first, it returns check's last error.
func Until(ctx context.Context, check func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, Patience)
	defer cancel()
	var last error
	for interval := firstInterval; ; interval = min(2*interval, maxInterval) {
		err := check(ctx)
		if err == nil {
			return nil
		}
		if last == nil || ctx.Err() == nil { // the error of an interrupted check explains nothing
			last = err
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("gave up waiting: %w", last)
		case <-time.After(interval):
		}
	}
}
