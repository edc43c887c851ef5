package main

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/semanode/sema/cluster"
)

// logStores are the values of flags that name a log store.
var logStores = []string{string(cluster.WAL), string(cluster.BoltDB)}

func newLogStoreCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "log-store",
		Short: "Convert a stopped node's log to another store",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return usagef("log-store requires a subcommand: convert")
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

With either store, raft.db holds the node's votes and does not shrink.` + docsLink + "docs/operations.md",
		Example: `  semanode log-store convert --data-dir /var/lib/semanode --to wal`,
		Args:    cobra.NoArgs,
	}
	dir := cmd.Flags().String("data-dir", "", "data `DIR` of the node")
	to := choice{among: logStores}
	addChoice(cmd, &to, "to", "", "target log `STORE`")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if *dir == "" || to.value == "" {
			return usagef("convert requires --data-dir and --to")
		}
		err := cluster.ConvertLog(cmd.Context(), *dir, cluster.LogStore(to.value), newProgress(cmd.ErrOrStderr()))
		if err != nil {
			return err // also after an interruption, as the conversion is not complete then
		}
		_, err = fmt.Fprintf(cmd.OutOrStdout(), "the log in %s now uses %s\n", *dir, to.value)
		return err
	}
	return cmd
}

// newProgress returns a function that prints the progress once a second.
func newProgress(w io.Writer) func(done, all uint64) {
	told := time.Now()
	return func(done, all uint64) {
		if time.Since(told) < time.Second {
			return
		}
		told = time.Now()
		fmt.Fprintf(w, "%d%% done\n", done*100/all) // errors do not matter here
	}
}
