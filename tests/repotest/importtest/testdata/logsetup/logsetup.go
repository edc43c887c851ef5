// Package logsetup configures logging during initialization, as a package of an application might.
package logsetup

import (
	"log"
	"log/slog"
	"os"
)

// Mode selects the logger to configure. It is empty except in a child process of the test.
var Mode = os.Getenv("SEMA_TEST_LOG_SETUP")

func init() {
	switch Mode {
	case "log":
		log.SetOutput(os.Stdout)
		log.SetFlags(log.Lshortfile)
		log.SetPrefix("app: ")
	case "slog":
		slog.SetDefault(slog.New(slog.NewJSONHandler(os.Stdout, nil)))
	}
}
