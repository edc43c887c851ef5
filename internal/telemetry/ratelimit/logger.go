package ratelimit

import (
	"time"

	"github.com/hashicorp/go-hclog"
)

// Anybody who can reach a port can cause such warnings. This many are logged at once, and then one
// per interval.
const (
	warnings     = 20
	warningEvery = time.Second
)

// Logger logs warnings that strangers can cause, without filling the disk. Warnings beyond the
// limit are only counted, and the next one that is logged has their number.
type Logger struct {
	log   hclog.Logger
	limit *Limiter
}

// NewLogger returns a Logger that writes to log, or nowhere if that is nil.
func NewLogger(log hclog.Logger) *Logger {
	if log == nil {
		log = hclog.NewNullLogger()
	}
	return &Logger{log: log, limit: New(warningEvery, warnings)}
}

// Warn writes a warning, as [hclog.Logger] does, unless there were too many.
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
