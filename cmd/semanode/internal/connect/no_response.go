package connect

import (
	"errors"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/semanode/sema/cmd/semanode/internal/output"
)

// briefTimeout is the longest --rpc-timeout whose error arrives as soon as the warning would.
const briefTimeout = 3 * time.Second

// noResponseWarning limits a command to one report that no node responds, however many clients it opens.
type noResponseWarning struct {
	mu   sync.Mutex // also held while the endpoints are probed, because the probe's error replaces the warning
	done bool
}

// warningLogger passes the client's warnings about its connections to [Flags.Report] and [Flags.Warn], and discards
// everything else.
type warningLogger struct {
	hclog.Logger
	flags *Flags
}

// Warn implements [hclog.Logger].
func (l warningLogger) Warn(message string, fields ...any) {
	for _, field := range fields {
		if causes, ok := field.(interface{ WithFlags() string }); ok {
			l.flags.warn(message + ", still trying: " + causes.WithFlags())
		}
		if warning, ok := field.(interface{ WarningLine() string }); ok {
			l.flags.Warn(output.OneLine(errors.New(warning.WarningLine())))
		}
	}
}

func (r *Flags) warn(line string) {
	r.warning.mu.Lock()
	defer r.warning.mu.Unlock()
	if !r.warning.done && r.Timeout > briefTimeout {
		r.warning.done = true
		r.Report(output.OneLine(errors.New(line)))
	}
}
