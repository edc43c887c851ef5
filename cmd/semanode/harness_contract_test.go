package main

import (
	"regexp"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/semanode/sema/internal/testkit/load"
)

// The tests spell out the exit codes, limits and JSON fields that scripts rely on, so that a change in the program
// cannot silently change the expectation.
const (
	exitOK            = 0
	exitFailed        = 1
	exitUsage         = 2
	exitBusy          = 3
	exitRemoved       = 4
	exitNotAcquired   = 75
	exitLost          = 76
	exitSelfDeadlock  = 77
	exitNotExecutable = 126
	exitNotFound      = 127
	exitSignalled     = 128

	maxDebugConns  = 64
	maxConfigBytes = 1 << 20
)

type (
	infoJSON    struct{ Timeout string }
	settingJSON struct{ Key, Value, Source string }
	membersJSON struct{ Members []struct{ Voter bool } }
	benchJSON   struct {
		load.Result
		Clients int
	}
	backupJSON struct {
		Bytes      int64
		Holds      int
		Members    []struct{ ID string }
		LastToken  string
		FirstToken string `json:"nextToken"`
		Semaphores *[]struct{ Name, Owner string }
	}
)

// flagInText matches a long flag.
var flagInText = regexp.MustCompile(`--[a-z][a-z-]*[a-z]`)

func flagNames(cmd *cobra.Command) (names []string) {
	cmd.Flags().VisitAll(func(f *pflag.Flag) { names = append(names, f.Name) })
	return names
}
