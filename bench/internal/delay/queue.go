// Package delay gives unmodified processes the latency of a real network and of a slow disk.
// It needs Linux 5.19 or later, but no privileges.
package delay

import (
	"errors"
	"time"
)

// queueLength is the number of delayed items at which the receiver blocks.
const queueLength = 1024

// forward passes each item from receive to send after a delay, in order. The delays overlap.
// When receive fails, forward sends the remaining items and returns. When send fails, forward
// calls interrupt, which must make receive fail.
func forward[T any](delay time.Duration, receive func() (T, error), send func(T) error, interrupt func()) error {
	timer, err := NewTimer()
	if err != nil {
		return err
	}
	defer timer.Close()
	type delayed struct {
		item T
		due  time.Time
	}
	queue := make(chan delayed, queueLength)
	var receiveErr error
	go func() {
		defer close(queue)
		for {
			var item T
			if item, receiveErr = receive(); receiveErr != nil {
				return
			}
			queue <- delayed{item, time.Now().Add(delay)}
		}
	}()
	for next := range queue {
		if err != nil {
			continue // drain the queue, so that the receiver can exit
		}
		if err = errors.Join(timer.SleepUntil(next.due), send(next.item)); err != nil {
			interrupt()
		}
	}
	if err != nil {
		return err
	}
	return receiveErr
}
