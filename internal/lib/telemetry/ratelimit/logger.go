package ratelimit

import (
	"time"

	"github.com/hashicorp/go-hclog"
)

// A Logger allows a burst of warningBurst lines, and then one per warningEvery.
const (
	warningBurst = 20
	warningEvery = time.Second
)

// Logger logs warnings that unauthenticated peers can trigger, without filling the disk. Warnings
// beyond the limit are counted, and the next logged line includes their number.
type Logger struct {
	log   hclog.Logger
	limit *Limiter
}

// NewLogger returns a Logger that writes to log. If log is nil, it discards everything.
func NewLogger(log hclog.Logger) *Logger {
	if log == nil {
		log = hclog.NewNullLogger()
	}
	return &Logger{log: log, limit: New(warningEvery, warningBurst)}
}

// Warn logs a warning like [hclog.Logger], unless the rate limit is exceeded.
func (l *Logger) Warn(message string, args ...any) {
	omitted, ok := l.limit.Allow()
	if !ok {
		return
	}
	if omitted > 0 {
		args = append(args, "linesLeftOut", omitted)
	}
	l.log.Warn(message, args...)
}
