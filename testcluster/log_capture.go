package testcluster

import (
	"fmt"
	"sync"

	"github.com/hashicorp/go-hclog"

	"github.com/semanode/sema/internal/host/gate"
)

// logCapture keeps the most recent log lines, so that a failing test can print them. The zero value is
// ready to use.
type logCapture struct {
	mu      sync.Mutex
	lines   [][]byte
	size    int
	dropped int
}

// logCaptureSize is the number of bytes that a logCapture keeps.
const logCaptureSize = 1 << 20

// Write implements [io.Writer]. hclog calls it once per line.
func (b *logCapture) Write(line []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.lines = append(b.lines, append([]byte(nil), line...))
	b.size += len(line)
	for b.size > logCaptureSize {
		b.size -= len(b.lines[0])
		b.lines[0] = nil
		b.lines = b.lines[1:]
		b.dropped++
	}
	return len(line), nil
}

func (b *logCapture) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	var text []byte
	if b.dropped > 0 {
		text = fmt.Appendf(text, "(%d earlier lines were dropped)\n", b.dropped)
	}
	for _, line := range b.lines {
		text = append(text, line...)
	}
	return string(text)
}

// gatedLogger is the logger of a simulated machine. Logging blocks while the machine is paused or its
// log output is blocked.
type gatedLogger struct {
	hclog.Logger
	gate   *gate.Gate
	reader *gate.Gate // shut while the output is blocked; nil if it never is
}

// Log implements [hclog.Logger].
func (l gatedLogger) Log(level hclog.Level, msg string, args ...any) {
	l.gate.Pass(nil)
	if l.reader != nil {
		l.reader.Pass(nil)
	}
	l.Logger.Log(level, msg, args...)
}

// Trace implements [hclog.Logger].
func (l gatedLogger) Trace(msg string, args ...any) { l.Log(hclog.Trace, msg, args...) }

// Debug implements [hclog.Logger].
func (l gatedLogger) Debug(msg string, args ...any) { l.Log(hclog.Debug, msg, args...) }

// Info implements [hclog.Logger].
func (l gatedLogger) Info(msg string, args ...any) { l.Log(hclog.Info, msg, args...) }

// Warn implements [hclog.Logger].
func (l gatedLogger) Warn(msg string, args ...any) { l.Log(hclog.Warn, msg, args...) }

// Error implements [hclog.Logger].
func (l gatedLogger) Error(msg string, args ...any) { l.Log(hclog.Error, msg, args...) }

// With implements [hclog.Logger].
func (l gatedLogger) With(args ...any) hclog.Logger {
	return gatedLogger{l.Logger.With(args...), l.gate, l.reader}
}

// Named implements [hclog.Logger].
func (l gatedLogger) Named(name string) hclog.Logger {
	return gatedLogger{l.Logger.Named(name), l.gate, l.reader}
}

// ResetNamed implements [hclog.Logger].
func (l gatedLogger) ResetNamed(name string) hclog.Logger {
	return gatedLogger{l.Logger.ResetNamed(name), l.gate, l.reader}
}
