package admincmd

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/cmd/semanode/internal/exit"
	"github.com/semanode/sema/cmd/semanode/internal/output"
	"github.com/semanode/sema/cmd/semanode/internal/settings"
)

// logStores are the values of the flags that select a log store.
var logStores = []string{string(cluster.WAL), string(cluster.BoltDB)}

func NewLogStore() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "log-store",
		Short: "Convert a stopped node's log to another store",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return exit.Usagef("log-store requires a subcommand: convert")
		},
	}
	cmd.AddCommand(newConvertCmd())
	return cmd
}

func newConvertCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use:        "convert --data-dir DIR --to STORE",
		Short:      "Convert a stopped node's log to another store",
		SuggestFor: strings.Fields("migrate move change"),
		Long: `Convert moves the Raft log in a node's data directory to another store. Stop the
node first. The cluster stays available if the other nodes form a quorum.

Convert copies the log, verifies every entry, and then replaces the original
atomically. The disk needs free space for a second copy of the log. It is safe
to interrupt convert: you can run it again, or start the node as it is.

With either store, raft.db holds the node's votes and does not shrink.` + output.DocsLink + "docs/operating/operations.md",
		Example: `  semanode log-store convert --data-dir /var/lib/semanode --to wal`,
		Args:    cobra.NoArgs,
	}
	dir := cmd.Flags().String("data-dir", "", "data `DIR` of the node")
	to := settings.Choice{Words: logStores}
	settings.AddChoice(cmd, &to, "to", "", "target log `STORE`")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if *dir == "" || to.Value == "" {
			return exit.Usagef("convert requires --data-dir and --to")
		}
		err := cluster.ConvertLog(cmd.Context(), *dir, cluster.LogStore(to.Value), output.NewProgress(cmd.ErrOrStderr()))
		if err != nil {
			return err // includes an interrupt, which leaves the conversion incomplete
		}
		_, err = fmt.Fprintf(cmd.OutOrStdout(), "the log in %s now uses %s\n", *dir, to.Value)
		return err
	}
	return cmd
}
