package cluster

import (
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/semanode/sema/internal/lib/telemetry/ratelimit"
)

// slowDiskLog logs the disk operations that the store's watchdog finds slow.
type slowDiskLog struct {
	slowAfter       time.Duration
	watchdogTimeout time.Duration
	log             hclog.Logger
	limit           *ratelimit.Limiter
}

// report is called when a disk operation becomes slow and when it finishes. Its output is
// rate-limited.
func (l *slowDiskLog) report(operation string, ended bool) {
	omitted, ok := l.limit.Allow()
	switch {
	case !ok:
	case ended:
		l.log.Info("slow disk operation finished", "operation", operation, "linesLeftOut", omitted)
	default:
		l.log.Warn("disk is slow", "operation", operation, "takesMoreThan", l.slowAfter.String(),
			"endsNodeAfter", l.watchdogTimeout.String(), "linesLeftOut", omitted)
	}
}
