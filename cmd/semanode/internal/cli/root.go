// Package cli assembles the commands of semanode, runs one, and reports its error.
//
// To add a command, write a function that returns a [cobra.Command] in one of the packages whose names end in cmd, and
// list it in [NewRoot]. lockcmd/touch.go is a short example.
package cli

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/semanode/sema/cmd/semanode/internal/admincmd"
	"github.com/semanode/sema/cmd/semanode/internal/certcmd"
	"github.com/semanode/sema/cmd/semanode/internal/chaoscmd"
	"github.com/semanode/sema/cmd/semanode/internal/helmcmd"
	"github.com/semanode/sema/cmd/semanode/internal/historycmd"
	"github.com/semanode/sema/cmd/semanode/internal/lockcmd"
	"github.com/semanode/sema/cmd/semanode/internal/output"
	"github.com/semanode/sema/cmd/semanode/internal/rediscmd"
	"github.com/semanode/sema/cmd/semanode/internal/servecmd"
	"github.com/semanode/sema/cmd/semanode/internal/version"
)

func init() {
	cobra.EnableCommandSorting = false // list commands in the order in which they are added
}

// NewRoot returns the tree of all commands. name is the name by which the program was run.
func NewRoot(name string) *cobra.Command {
	root := &cobra.Command{
		Use:   "semanode",
		Short: "A distributed lock service",
		Long: `Semanode is the server and command-line client of Sema, a distributed lock
service built on Raft. Sema provides mutexes, counting semaphores and read-write
locks with fencing tokens. The API calls all of them semaphores.

To get started, run "semanode dev" for a local cluster, or "semanode demo" to
watch a leader failover.

Most flags can also be set with an environment variable, such as
$SEMANODE_RPC_TIMEOUT for --rpc-timeout. Flags that must be explicit, such as
--force, cannot. The serve command can also read a config file.

Exit codes: 0 success, 1 failure, 2 usage error, 3 lock busy, not held or not
found. "semanode lock" exits with the code of the command that it runs, or with
one listed in its help.` + output.DocsLink + "docs/clients/cli.md",
		Version:            version.Current().Version, // also adds --version
		SilenceErrors:      true,
		SilenceUsage:       true,
		DisableSuggestions: true, // see suggestion
	}
	root.SetVersionTemplate(version.Text())
	addGroup(root, "Use a cluster",
		lockcmd.NewLock(),
		lockcmd.NewAcquire(),
		lockcmd.NewTouch(),
		lockcmd.NewRelease(),
		lockcmd.NewRevoke(),
		lockcmd.NewLimit(),
		lockcmd.NewGet(),
		lockcmd.NewList(),
		lockcmd.NewWatch(),
		historycmd.New(),
		admincmd.NewDeadlocks(),
		admincmd.NewStatus(),
		admincmd.NewUI(),
		admincmd.NewBench(),
	)
	addGroup(root, "Run a cluster",
		servecmd.NewServe(),
		rediscmd.New(),
		admincmd.NewSnapshot(),
		admincmd.NewMembers(),
		admincmd.NewRemove(),
		admincmd.NewTransferLeadership(),
		certcmd.NewCert(),
		certcmd.NewToken(),
		admincmd.NewLogStore(),
		servecmd.NewDev(name),
		servecmd.NewDemo(),
		chaoscmd.New(),
		servecmd.NewConfig(),
	)
	root.AddCommand(version.NewCommand(), helmcmd.New(), newContainerTopic())
	formatHelp(root)
	rejectUnknownTopics(root)
	return root
}

// rejectUnknownTopics makes help for an unknown command an error.
func rejectUnknownTopics(root *cobra.Command) {
	root.InitDefaultHelpCmd()
	help, _, _ := root.Find([]string{"help"}) // was just added
	help.Args = func(_ *cobra.Command, args []string) error {
		cmd, rest, err := root.Find(args)
		if err == nil && len(rest) > 0 && cmd.HasSubCommands() {
			err = fmt.Errorf("unknown command %q for %q", rest[0], cmd.CommandPath())
		}
		if err != nil {
			return fmt.Errorf("%w%s", err, suggestion(cmd, err))
		}
		return nil
	}
}

// addGroup adds commands to root, under a heading in the help.
func addGroup(root *cobra.Command, title string, cmds ...*cobra.Command) {
	root.AddGroup(&cobra.Group{ID: title, Title: title + ":"})
	for _, cmd := range cmds {
		cmd.GroupID = title
		root.AddCommand(cmd)
	}
}

// formatHelp sets the help options that all commands below parent share.
func formatHelp(parent *cobra.Command) {
	for _, cmd := range parent.Commands() {
		cmd.DisableFlagsInUseLine = true
		cmd.Flags().SortFlags = false
		// The line breaks are for the example config file. The help wraps to the terminal.
		cmd.Flags().VisitAll(func(f *pflag.Flag) { f.Usage = strings.ReplaceAll(f.Usage, "\n", " ") })
		formatHelp(cmd)
	}
}

// wrapFlagHelp makes the help wrap the descriptions of flags at width columns.
func wrapFlagHelp(root *cobra.Command, width int) {
	root.SetUsageTemplate(strings.ReplaceAll(root.UsageTemplate(), ".FlagUsages ", fmt.Sprintf(" | flagHelp %d ", width)))
}

func init() { cobra.AddTemplateFunc("flagHelp", flagHelp) } // cobra's table is global and has no mutex

// flagHelp describes flags as pflag does, but without "[=true|false]" after each boolean one.
func flagHelp(width int, flags *pflag.FlagSet) string {
	plain := pflag.NewFlagSet("", pflag.ContinueOnError)
	plain.SortFlags = flags.SortFlags
	flags.VisitAll(func(f *pflag.Flag) {
		shown := *f
		if f.Value.Type() == "bool" {
			shown.Value = struct{ pflag.Value }{f.Value} // hides the method IsBoolFlag
		}
		plain.AddFlag(&shown)
	})
	return plain.FlagUsagesWrapped(width)
}
