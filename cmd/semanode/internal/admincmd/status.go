// Package admincmd implements the commands that inspect and maintain a cluster: status, members, remove,
// transfer-leadership, snapshot, log-store, ui and bench.
package admincmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/cmd/semanode/internal/connect"
	"github.com/semanode/sema/cmd/semanode/internal/exit"
	"github.com/semanode/sema/cmd/semanode/internal/output"
	"github.com/semanode/sema/cmd/semanode/internal/settings"
	"github.com/semanode/sema/transport"
)

func NewStatus() *cobra.Command {
	cmd := &cobra.Command{
		Use:        "status",
		Short:      "Show the state of each node",
		SuggestFor: strings.Fields("state health leader nodes cluster cluster-health info ping endpoint endpoints top"),
		Long: `Status prints each node's Raft state and its committed and applied index, as
seen by the first node that responds. It exits with 1 if there is no leader.

  MEMORY   share of the node's memory for locks that is in use; the node with
           the least memory limits the whole cluster
  WAITING  share of the node's capacity for waiting requests that is in use
  DISK     free disk space, or "full"
  ERROR    why the node is unreachable; --output json has the full error
  ACCESS   shown with a warning if access control differs between nodes: the
           start of the access file's SHA-256, "certificate" (any client
           certificate has full access), "open" or "none" (serves no clients)

--data-dir queries the local node through its data directory. It requires write
access to the directory, but no address or credentials. --endpoints and
$SEMANODE_ENDPOINTS override $SEMANODE_DATA_DIR. If only that variable is set
and no node is running there, status uses the default endpoint.

For health checks, add --ready: status then also exits with 1, and prints the
reason last, if the local node is not ready. --ready ignores
$SEMANODE_ENDPOINTS, so that no other node can respond instead.` + output.DocsLink + "docs/operations.md",
		Example: `  semanode status
  semanode status --data-dir /var/lib/semanode --ready
  semanode status -o json | jq -r '.nodes[] | select(.leader).id'`,
		Args: cobra.NoArgs,
	}
	s := &statusCmd{Flags: connect.AddFlags(cmd)}
	cmd.Flags().StringVar(&s.dataDir, "data-dir", "", "query the local node that uses this data `DIR`")
	cmd.Flags().BoolVar(&s.ready, "ready", false, "exit with 1 unless that node is ready for requests")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error { return s.run(cmd) }
	return cmd
}

type statusCmd struct {
	*connect.Flags
	dataDir string
	ready   bool
}

func (s *statusCmd) run(cmd *cobra.Command) error {
	dirSource, endpoints := settings.Of(cmd).Source("data-dir"), settings.Of(cmd).Source("endpoints")
	switch {
	case dirSource == settings.FromFlag && endpoints == settings.FromFlag:
		return exit.Usagef("--data-dir and --endpoints cannot be combined")
	case s.ready && (endpoints == settings.FromFlag || s.dataDir == ""):
		return exit.Usagef("--ready checks the local node: it requires --data-dir and cannot be combined with --endpoints")
	case s.dataDir != "" && (dirSource == settings.FromFlag || endpoints == settings.FromDefault || s.ready):
		err := s.queryLocal(cmd)
		// The variable may be meant for a node that is not running, as in a container with "semanode
		// dev". In that case, fall back to the default endpoint, which is also on this machine.
		if none := (*socketError)(nil); dirSource == settings.FromFlag || endpoints != settings.FromDefault || !errors.As(err, &none) {
			return err
		}
	}
	return s.Do(cmd, func(ctx context.Context, c *client.Client) error {
		st, err := c.Status(ctx)
		if err != nil {
			return err
		}
		return s.show(cmd, st, s.Endpoints)
	})
}

// queryLocal queries the node that runs in --data-dir.
func (s *statusCmd) queryLocal(cmd *cobra.Command) error {
	if s.Timeout <= 0 {
		return settings.Invalid("rpc-timeout", s.Timeout, "more than 0")
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), s.Timeout)
	defer cancel()
	st, err := socketStatus(ctx, s.dataDir)
	if err != nil {
		return err
	}
	if err := s.show(cmd, st, "the node in "+s.dataDir); err != nil || !s.ready {
		return err
	}
	_, err = querySocket(ctx, s.dataDir, "/readyz")
	return err
}

// show prints st, and returns an error if it has no leader. source names the node that was queried.
func (s *statusCmd) show(cmd *cobra.Command, st transport.ClusterStatus, source string) error {
	p := s.Printer()
	if err := printStatus(p, st); err != nil {
		return err
	}
	if !p.JSON {
		for _, warning := range st.AccessWarnings() {
			fmt.Fprintln(cmd.ErrOrStderr(), "semanode: warning: "+warning)
		}
	}
	if !slices.ContainsFunc(st.Nodes, func(n transport.NodeStatus) bool { return n.Leader }) {
		return fmt.Errorf("no leader: %d of %d nodes are reachable; queried %s", reachable(st), len(st.Nodes), source)
	}
	return nil
}

// reachable returns how many nodes the queried node could reach.
func reachable(st transport.ClusterStatus) (n int) {
	for _, node := range st.Nodes {
		if node.Err == "" {
			n++
		}
	}
	return n
}
