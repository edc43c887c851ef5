package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// The groups of the help text.
const (
	useGroup = "use"
	runGroup = "run"
)

func init() {
	cobra.EnableCommandSorting = false // they are listed in the order in which users need them
}

// newRootCmd returns all commands. name is the name of the program.
func newRootCmd(name string) *cobra.Command {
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
one listed in its help.` + docsLink + "docs/cli.md",
		Version:            thisBuild().Version, // also adds the flag --version
		SilenceErrors:      true,
		SilenceUsage:       true,
		DisableSuggestions: true, // see suggestion
	}
	root.SetVersionTemplate(versionText())
	root.AddGroup(
		&cobra.Group{ID: useGroup, Title: "Use a cluster:"},
		&cobra.Group{ID: runGroup, Title: "Run a cluster:"},
	)
	addTo(root, useGroup,
		newLockCmd(), newAcquireCmd(), newTouchCmd(), newReleaseCmd(), newGetCmd(), newListCmd(), newWatchCmd(), newStatusCmd(), newUICmd(), newBenchCmd())
	addTo(root, runGroup, newServeCmd(), newSnapshotCmd(), newMembersCmd(), newRemoveCmd(), newTransferLeadershipCmd(), newCertCmd(), newTokenCmd(), newLogStoreCmd(), newDevCmd(name), newDemoCmd())
	addTo(root, runGroup, newConfigCmd())
	addTo(root, "", newVersionCmd(), newContainerTopic())
	refuseUnknownTopics(root)
	return root
}

// refuseUnknownTopics makes help for an unknown command an error.
func refuseUnknownTopics(root *cobra.Command) {
	root.InitDefaultHelpCmd()
	for _, help := range root.Commands() {
		if help.Name() != "help" {
			continue
		}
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
}

func addTo(root *cobra.Command, group string, cmds ...*cobra.Command) {
	for _, cmd := range cmds {
		cmd.GroupID = group
		cmd.DisableFlagsInUseLine = true
		cmd.Flags().SortFlags = false
		root.AddCommand(cmd)
	}
}

// choice is a flag that accepts one of several words.
type choice struct {
	value string
	among []string
}

func (c *choice) String() string { return c.value }
func (c *choice) Type() string   { return "string" }

// Set accepts a word in upper and lower case, as LOG_LEVEL=INFO is common.
func (c *choice) Set(value string) error {
	if i := slices.IndexFunc(c.among, func(word string) bool { return strings.EqualFold(word, value) }); i >= 0 {
		c.value = c.among[i]
		return nil
	}
	return fmt.Errorf("want %s", strings.Join(c.among, " or "))
}

// addChoice adds the flag to the command and its words to shell completion.
func addChoice(cmd *cobra.Command, c *choice, name, short, usage string) {
	cmd.Flags().VarP(c, name, short, usage+": "+strings.Join(c.among, ", "))
	// Fails only if there is no such flag.
	_ = cmd.RegisterFlagCompletionFunc(name, cobra.FixedCompletions(c.among, cobra.ShellCompDirectiveNoFileComp))
}
