package daemon

import (
	"io"
	"log"
	"os"
	"strconv"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/cobra"
	"google.golang.org/grpc/grpclog"

	"github.com/semanode/sema/cmd/semanode/internal/settings"
	"github.com/semanode/sema/cmd/semanode/internal/version"
	"github.com/semanode/sema/internal/lib/telemetry/asynclog"
)

// RedirectLogs sends the output of the packages log and grpclog to stderr. It affects the whole
// process.
func RedirectLogs(stderr io.Writer) {
	log.SetOutput(stderr)
	info := io.Discard
	warning := io.Discard
	errorLog := io.Discard
	switch os.Getenv("GRPC_GO_LOG_SEVERITY_LEVEL") { // the same variables and levels as gRPC's default logger
	case "INFO", "info":
		info = stderr
	case "WARNING", "warning":
		warning = stderr
	case "ERROR", "error", "":
		errorLog = stderr
	}
	verbosity, _ := strconv.Atoi(os.Getenv("GRPC_GO_LOG_VERBOSITY_LEVEL")) // 0 if unset or invalid
	grpclog.SetLoggerV2(grpclog.NewLoggerV2WithVerbosity(info, warning, errorLog, verbosity))
}

// LogFlags are the logging flags of the long-running commands.
type LogFlags struct{ level, format settings.Choice }

// AddLogFlags adds --log-level, with the default level, and --log-format to cmd.
func AddLogFlags(cmd *cobra.Command, level string) *LogFlags {
	l := &LogFlags{
		level:  settings.Choice{Value: level, Words: []string{"trace", "debug", "info", "warn", "error", "off"}},
		format: settings.Choice{Value: "text", Words: []string{"text", "json"}},
	}
	settings.AddChoice(cmd, &l.level, "log-level", "", "minimum log `LEVEL`")
	settings.AddChoice(cmd, &l.format, "log-format", "", "log `FORMAT`")
	return l
}

// Loggers returns the main log and the audit log. The audit log ignores the log level, except for
// "off".
func (l *LogFlags) Loggers(w io.Writer) (log, audit hclog.Logger) {
	options := hclog.LoggerOptions{
		Name:       "semanode",
		Level:      hclog.LevelFromString(l.level.Value),
		JSONFormat: l.format.Value == "json",
		Output:     w,
		Mutex:      new(sync.Mutex),
		TimeFn:     func() time.Time { return time.Now().UTC() },
	}
	log = asynclog.New(options)
	if options.Level != hclog.Off {
		options.Level = min(options.Level, hclog.Info)
	}
	return log, asynclog.New(options).Named("audit")
}

// LogStart logs the version of a starting server, and warns about unknown variables.
func LogStart(cmd *cobra.Command, log hclog.Logger) {
	b := version.Current()
	log.Info("starting", "version", b.Version, "commit", b.Source(), "date", b.Date, "go", b.Go, "platform", b.Platform)
	for _, warning := range settings.UnknownVariables(cmd.Root(), os.Environ()) {
		log.Warn(warning)
	}
}
