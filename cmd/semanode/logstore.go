package main

import (
	"fmt"
	"io"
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
			return usagef("log-store needs a command: convert")
		},
	}
	addTo(cmd, "", newConvertCmd())
	return cmd
}

func newConvertCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "convert --data-dir DIR --to STORE",
		Short: "Convert a stopped node's log to another store",
		Long: `Convert moves the log in a node's data directory to another store. Stop the node
first; the others go on meanwhile, as long as they are a majority.

The log is copied, the copy is compared with the original entry by entry, and
then replaces it in one step. You can interrupt convert at any moment and run it
again, or start the node as it is. The disk needs room for a second copy of the
log.

raft.db keeps the node's votes with either store, and does not shrink.`,
		Example: `  semanode log-store convert --data-dir /var/lib/semanode --to wal`,
		Args:    cobra.NoArgs,
	}
	dir := cmd.Flags().String("data-dir", "", "data `DIR` of the node")
	to := choice{among: logStores}
	addChoice(cmd, &to, "to", "", "target log `STORE`")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if *dir == "" || to.value == "" {
			return usagef("convert needs --data-dir and --to")
		}
		err := cluster.ConvertLog(cmd.Context(), *dir, cluster.LogStore(to.value), newProgress(cmd.ErrOrStderr()))
		if err != nil {
			return err // also after an interruption, as the conversion is not complete then
		}
		_, err = fmt.Fprintf(cmd.OutOrStdout(), "the log in %s is in %s\n", *dir, to.value)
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
