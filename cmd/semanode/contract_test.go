package main

import (
	"errors"
	"os"
	"regexp"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/semanode/sema/internal/load"
	"github.com/semanode/sema/transport"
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

// localID returns the ID of the node with index i.
func localID(i int) string { return "n" + strconv.Itoa(i+1) }

// leaderOf returns the leader with the highest term, or nil.
func leaderOf(st transport.ClusterStatus) (leader *transport.NodeStatus) {
	for i, n := range st.Nodes {
		if n.Leader && (leader == nil || n.Term > leader.Term) {
			leader = &st.Nodes[i]
		}
	}
	return leader
}

// writeWhole replaces a file atomically, so that a node never reloads half of it.
func writeWhole(path string, data []byte, mode os.FileMode) error {
	return errors.Join(os.WriteFile(path+".new", data, mode), os.Rename(path+".new", path))
}
