package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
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
	addGroup(root, "Use a cluster",
		newLockCmd(),
		newAcquireCmd(),
		newTouchCmd(),
		newReleaseCmd(),
		newGetCmd(),
		newListCmd(),
		newWatchCmd(),
		newStatusCmd(),
		newUICmd(),
		newBenchCmd(),
	)
	addGroup(root, "Run a cluster",
		newServeCmd(),
		newSnapshotCmd(),
		newMembersCmd(),
		newRemoveCmd(),
		newTransferLeadershipCmd(),
		newCertCmd(),
		newTokenCmd(),
		newLogStoreCmd(),
		newDevCmd(name),
		newDemoCmd(),
		newConfigCmd(),
	)
	root.AddCommand(newVersionCmd(), newContainerTopic())
	formatHelp(root)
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

// addOutput adds --output to cmd. Once the flags are parsed, the returned function returns a printer for that format.
func addOutput(cmd *cobra.Command) func() printer {
	format := choice{value: "text", among: []string{"text", "json"}}
	addChoice(cmd, &format, "output", "o", "output `FORMAT`")
	return func() printer { return printer{w: cmd.OutOrStdout(), json: format.value == "json"} }
}
