package asynclog

import (
	"fmt"
	"io"
	"log"
	"reflect"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/semanode/sema/internal/lib/failpoint"
	"github.com/semanode/sema/internal/lib/text/secret"
)

// Logger wraps a logger that may block, so that its callers never do.
type Logger struct {
	hclog.Logger
	q      *queue
	direct bool // the output is a Writer, so no further queue is needed
}

var _ hclog.Logger = (*Logger)(nil)

// Wrap returns a Logger that logs through l. A single goroutine calls l. If l is a Logger already,
// Wrap returns it.
func Wrap(l hclog.Logger) *Logger {
	if wrapped, ok := l.(*Logger); ok {
		return wrapped
	}
	q := new(queue)
	q.report = func(lines uint64) { l.Error(lossText, "lines", lines) }
	return &Logger{Logger: l, q: q}
}

const lossText = "dropped log lines: the log output was too slow or blocked"

// New is like [hclog.New]. If the output is a [Writer], the result is a [Logger] whose lines carry the
// time at which they were logged, and which reports dropped lines in the same format.
func New(options hclog.LoggerOptions) hclog.Logger {
	w, ok := options.Output.(*Writer)
	if !ok {
		return hclog.New(&options)
	}
	l := &Logger{Logger: hclog.New(&options), q: w.q, direct: true}
	options.Mutex = nil // callers must not wait for the goroutine that writes this
	w.OnLost(func(to io.Writer, lines uint64) {
		options.Output = to
		hclog.New(&options).Error(lossText, "lines", lines)
	})
	return l
}

// Lost returns the number of lines that the loggers have dropped. It ignores loggers that are not of
// type [Logger].
func Lost(loggers ...hclog.Logger) (lines uint64) {
	for q := range queuesOf(loggers) {
		lines += q.losses()
	}
	return lines
}

// Flush waits until all earlier lines are written, for at most limit per Logger. It skips loggers whose
// output is a [Writer]; use [Writer.Flush] for those.
func Flush(limit time.Duration, loggers ...hclog.Logger) {
	for q, direct := range queuesOf(loggers) {
		if !direct {
			q.flush(limit)
		}
	}
}

// queuesOf returns the distinct queues of the loggers. A value is true if the queue belongs to a
// Writer.
func queuesOf(loggers []hclog.Logger) map[*queue]bool {
	queues := map[*queue]bool{}
	for _, l := range loggers {
		if l, ok := l.(*Logger); ok {
			queues[l.q] = l.direct
		}
	}
	return queues
}

// lateAfter is the delay beyond which a line gets an "at" field with the time it was logged. Its
// timestamp shows only when it was written.
const lateAfter = time.Second

// Log implements [hclog.Logger].
func (l *Logger) Log(level hclog.Level, msg string, args ...any) {
	if l.direct || failpoint.On(failpoint.BlockingLog) {
		l.Logger.Log(level, msg, args...)
		return
	}
	made := time.Now()
	args, size := formatArgs(args)
	l.q.add(size+len(msg), func() {
		hide(args)
		if time.Since(made) > lateAfter {
			args = append([]any{"at", made.UTC()}, args...)
		}
		l.Logger.Log(level, secret.Hide(msg), args...)
	})
}

// hide hides secrets in the arguments. Output that goes to a Writer is filtered elsewhere.
func hide(args []any) {
	for i, arg := range args {
		switch v := arg.(type) {
		case string:
			args[i] = secret.Hide(v)
		case error:
			args[i] = secret.Error(v)
		}
	}
}

// formatArgs returns a snapshot of args, which callers may modify later, and its approximate size in
// bytes.
func formatArgs(args []any) (now []any, size int) {
	now = make([]any, len(args))
	for i, arg := range args {
		size += 32
		switch v := arg.(type) {
		case nil, error, time.Time:
			now[i] = v
			continue
		case hclog.Format:
			arg = fmt.Sprintf(fmt.Sprint(v[0]), v[1:]...)
		}
		if kind := reflect.TypeOf(arg).Kind(); kind > reflect.Complex128 && kind != reflect.String {
			arg = fmt.Sprint(arg)
		}
		if text := reflect.ValueOf(arg); text.Kind() == reflect.String {
			size += text.Len()
		}
		now[i] = arg
	}
	return now, size
}

// Trace implements [hclog.Logger].
func (l *Logger) Trace(msg string, args ...any) { l.Log(hclog.Trace, msg, args...) }

// Debug implements [hclog.Logger].
func (l *Logger) Debug(msg string, args ...any) { l.Log(hclog.Debug, msg, args...) }

// Info implements [hclog.Logger].
func (l *Logger) Info(msg string, args ...any) { l.Log(hclog.Info, msg, args...) }

// Warn implements [hclog.Logger].
func (l *Logger) Warn(msg string, args ...any) { l.Log(hclog.Warn, msg, args...) }

// Error implements [hclog.Logger].
func (l *Logger) Error(msg string, args ...any) { l.Log(hclog.Error, msg, args...) }

// With returns a Logger that shares the queue.
func (l *Logger) With(args ...any) hclog.Logger { return l.sub(l.Logger.With(args...)) }

// Named returns a Logger that shares the queue.
func (l *Logger) Named(name string) hclog.Logger { return l.sub(l.Logger.Named(name)) }

// ResetNamed returns a Logger that shares the queue.
func (l *Logger) ResetNamed(name string) hclog.Logger { return l.sub(l.Logger.ResetNamed(name)) }

func (l *Logger) sub(inner hclog.Logger) *Logger { return &Logger{inner, l.q, l.direct} }

// StandardLogger returns a standard logger that shares the queue.
func (l *Logger) StandardLogger(opts *hclog.StandardLoggerOptions) *log.Logger {
	return log.New(l.StandardWriter(opts), "", 0)
}

// StandardWriter returns a writer that shares the queue.
func (l *Logger) StandardWriter(opts *hclog.StandardLoggerOptions) io.Writer {
	if l.direct {
		return l.Logger.StandardWriter(opts)
	}
	return &Writer{l.Logger.StandardWriter(opts), l.q}
}
