package rediscmd

import (
	"context"
	"log/slog"

	"github.com/hashicorp/go-hclog"
)

// logHandler is a [slog.Handler] that writes to the command's log, so that all lines have one format.
type logHandler struct{ log hclog.Logger }

func (h logHandler) Enabled(_ context.Context, level slog.Level) bool {
	return logLevel(level) >= h.log.GetLevel()
}

func (h logHandler) Handle(_ context.Context, r slog.Record) error {
	var fields []any
	for a := range r.Attrs {
		fields = appendField(fields, a)
	}
	h.log.Log(logLevel(r.Level), r.Message, fields...)
	return nil
}

func (h logHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	var fields []any
	for _, a := range attrs {
		fields = appendField(fields, a)
	}
	return logHandler{h.log.With(fields...)}
}

func (h logHandler) WithGroup(name string) slog.Handler { return logHandler{h.log.Named(name)} }

func appendField(fields []any, a slog.Attr) []any {
	return append(fields, a.Key, a.Value.Resolve().Any())
}

func logLevel(level slog.Level) hclog.Level {
	switch {
	case level >= slog.LevelError:
		return hclog.Error
	case level >= slog.LevelWarn:
		return hclog.Warn
	case level >= slog.LevelInfo:
		return hclog.Info
	}
	return hclog.Debug
}
