package main

import (
	"io"
	"log"
	"os"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/grpclog"

	"github.com/semanode/sema/internal/telemetry/asynclog"
)

// A node must go on, and be able to end, even if the program that reads its output stops reading
// and keeps the pipe open. So it writes to stdout and stderr from another goroutine.

const (
	// writeTimeout is how long the process waits at its end until the last lines are written.
	writeTimeout = time.Second
	// leaveTimeout is after how long the process exits, whatever still runs, once its node has ended.
	leaveTimeout = 10 * time.Second
)

// writeAsync makes the writes of a command return at once, whether or not anybody reads. Call
// [flushOutput] at the end.
func writeAsync(cmd *cobra.Command) {
	stderr := asynclog.NewWriter(cmd.ErrOrStderr())
	cmd.SetOut(stderr.WithOutput(cmd.OutOrStdout()))
	cmd.SetErr(stderr)
}

// redirectLogs sends what the packages log and grpclog write there, too. It is for the whole process.
func redirectLogs(stderr io.Writer) {
	log.SetOutput(stderr)
	info, warning, fault := io.Discard, io.Discard, io.Discard
	switch os.Getenv("GRPC_GO_LOG_SEVERITY_LEVEL") { // the variables and levels of gRPC's own logger
	case "INFO", "info":
		info = stderr
	case "WARNING", "warning":
		warning = stderr
	case "ERROR", "error", "":
		fault = stderr
	}
	verbosity, _ := strconv.Atoi(os.Getenv("GRPC_GO_LOG_VERBOSITY_LEVEL")) // 0 if it is none
	grpclog.SetLoggerV2(grpclog.NewLoggerV2WithVerbosity(info, warning, fault, verbosity))
}

// flushOutput waits until the output of a command is written, for [writeTimeout] at most. It is only
// needed after [writeAsync].
func flushOutput(cmd *cobra.Command) {
	if w, ok := cmd.ErrOrStderr().(*asynclog.Writer); ok {
		w.Flush(writeTimeout)
	}
}
