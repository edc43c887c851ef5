// Package semaslog sends Sema's log to a [slog.Logger].
package semaslog

import (
	"context"
	"io"
	"log/slog"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"
)

// New returns a value for any Logger or AuditLogger field of Sema:
//
//	client.Config{Logger: semaslog.New(slog.Default())}
//
// Only the handler of l determines which levels are logged. The attribute "logger" names the component, such as "raft".
// Attributes that would collide with those of slog, such as "level", get the prefix "sema_".
func New(l *slog.Logger) hclog.Logger {
	logger := hclog.NewInterceptLogger(&hclog.LoggerOptions{Level: hclog.Off, Output: io.Discard})
	logger.RegisterSink(&sink{l.Handler()})
	return logger
}

type sink struct{ handler slog.Handler }

var levels = map[hclog.Level]slog.Level{
	hclog.Trace: slog.LevelDebug - 4,
	hclog.Debug: slog.LevelDebug,
	hclog.Info:  slog.LevelInfo,
	hclog.Warn:  slog.LevelWarn,
	hclog.Error: slog.LevelError,
}

// Accept implements [hclog.SinkAdapter].
func (s *sink) Accept(name string, level hclog.Level, msg string, args ...any) {
	ctx := context.Background()
	if !s.handler.Enabled(ctx, levels[level]) {
		return
	}
	record := slog.NewRecord(time.Now(), levels[level], msg, 0)
	if name != "" {
		record.Add("logger", name)
	}
	args = slices.Clone(args)
	for i := 0; i < len(args); i += 2 {
		switch key, _ := args[i].(string); key {
		case slog.TimeKey, slog.LevelKey, slog.MessageKey, slog.SourceKey:
			args[i] = "sema_" + key
		}
	}
	record.Add(args...)
	_ = s.handler.Handle(ctx, record) // as in slog.Logger, there is nowhere to report the error
}
