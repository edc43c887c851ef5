// Package stdlog undoes a side effect of importing raft-wal. That library depends on capnslog, whose init function
// takes over the standard logger, and with it the default logger of log/slog.
//
// It is a separate package so that it is initialized directly after capnslog.
package stdlog

import (
	"fmt"
	"io"
	"log"
	"os"

	_ "github.com/coreos/pkg/capnslog" // must be initialized first

	"github.com/semanode/sema/cluster/internal/disklog/stdlog/saved"
)

func init() {
	if !isCapnslog(log.Writer()) {
		return
	}
	writer := saved.Writer
	flags := saved.Flags
	if isCapnslog(writer) { // saved too late, as on Windows
		writer = os.Stderr
		flags = log.LstdFlags
	}
	log.SetOutput(writer)
	log.SetFlags(flags)
	log.SetPrefix(saved.Prefix)
}

func isCapnslog(w io.Writer) bool { return fmt.Sprintf("%T", w) == "capnslog.packageWriter" }
