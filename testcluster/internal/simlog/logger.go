package simlog

import (
	"github.com/hashicorp/go-hclog"

	"github.com/semanode/sema/internal/testkit/gate"
)

// Gated returns the logger of a simulated machine. Logging blocks while machine is shut, which means
// that the machine is paused, and while output is shut. output may be nil.
func Gated(logger hclog.Logger, machine, output *gate.Gate) hclog.Logger {
	return gatedLogger{logger, machine, output}
}

type gatedLogger struct {
	hclog.Logger
	gate   *gate.Gate
	reader *gate.Gate // shut while the output is blocked; nil if it never is
}

func (l gatedLogger) Log(level hclog.Level, msg string, args ...any) {
	l.gate.Pass(nil)
	if l.reader != nil {
		l.reader.Pass(nil)
	}
	l.Logger.Log(level, msg, args...)
}

func (l gatedLogger) Trace(msg string, args ...any) { l.Log(hclog.Trace, msg, args...) }

func (l gatedLogger) Debug(msg string, args ...any) { l.Log(hclog.Debug, msg, args...) }

func (l gatedLogger) Info(msg string, args ...any) { l.Log(hclog.Info, msg, args...) }

func (l gatedLogger) Warn(msg string, args ...any) { l.Log(hclog.Warn, msg, args...) }

func (l gatedLogger) Error(msg string, args ...any) { l.Log(hclog.Error, msg, args...) }

func (l gatedLogger) With(args ...any) hclog.Logger {
	return gatedLogger{l.Logger.With(args...), l.gate, l.reader}
}

func (l gatedLogger) Named(name string) hclog.Logger {
	return gatedLogger{l.Logger.Named(name), l.gate, l.reader}
}

func (l gatedLogger) ResetNamed(name string) hclog.Logger {
	return gatedLogger{l.Logger.ResetNamed(name), l.gate, l.reader}
}
