//go:build !linux

package tuning

// TimerSlack does nothing: only Linux has timer slack.
func TimerSlack() {}

// WithDefaultTimerSlack calls start.
func WithDefaultTimerSlack(start func() error) error { return start() }
