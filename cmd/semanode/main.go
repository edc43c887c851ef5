// Semanode is the server and command-line client of Sema. Run "semanode help" for
// a list of commands.
//
// The exit codes are:
//
//	0  success; for acquire, the status ACQUIRED
//	1  failure: no leader, unknown outcome, or a disk or network error
//	2  usage error; nothing was changed
//	3  lock busy, not held or not found
//	4  serve only: the node was removed from its cluster and should not be restarted
//	5  chaos only: the run was inconclusive
//	6  chaos only: the run could not be carried out
//
// The lock command exits with the code of the command that it runs, or with one of
// the codes listed in its help.
//
// Results go to stdout, and everything else goes to stderr. An error is reported on
// the last line of stderr, which starts with "semanode: ". Earlier lines may report
// progress, such as a position in the queue.
package main

import (
	"context"
	"os"

	"github.com/semanode/sema/cmd/semanode/internal/cli"
	"github.com/semanode/sema/cmd/semanode/internal/version"
)

func main() {
	version.Release = version.Info{Version: buildVersion, Commit: buildCommit, Date: buildDate}
	cli.Tune(os.Args)
	os.Exit(cli.Run(context.Background(), os.Args, os.Stdin, os.Stdout, os.Stderr, os.Getenv))
}

// The linker sets these for a release that is built without Git history:
//
//	go build -ldflags "-X main.buildVersion=v1.2.3 -X main.buildCommit=... -X main.buildDate=..."
var buildVersion, buildCommit, buildDate string
