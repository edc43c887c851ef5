package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/transport"
)

func newStatusCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show the state of each node",
		Long: `Status prints every node of the cluster: whether it leads, follows or is
unreachable, and how far its log is committed and applied. All of it is as the
first node that answers sees it.

MEMORY and WAITING are how much is used of what the node has for holds, and for
calls that wait in line there. The node with the least memory decides how much
the cluster holds. DISK is what is free, or "full". ERROR is why a node cannot be
reached, in a few words: --output json has all of them.

It warns if some nodes ask clients for less than others do, or have another access
file. Then ACCESS is how the SHA-256 of the file begins, "certificate" if whoever
has one may do everything, "open" if everybody may, and "none" if the node serves
no clients.

It exits with 0 if there is a leader, and with 1 if there is none.

With --data-dir it asks the node that runs in that directory, on this machine or
in this container. That needs no address, no certificate and no token, only the
right to write to the directory. --endpoints and $SEMANODE_ENDPOINTS count more
than $SEMANODE_DATA_DIR does. If only that is set, and no node runs there, the
default endpoint is asked.

--ready is for health checks: the exit code is 1 also if that node should not be
sent calls now, and the reason is the last line. $SEMANODE_ENDPOINTS does not
count then, as other nodes would answer for this one.`,
		Example: `  semanode status
  semanode status --data-dir /var/lib/semanode --ready
  semanode status -o json | jq -r '.nodes[] | select(.leader).id'`,
		Args: cobra.NoArgs,
	}
	s := &statusCmd{request: addRequest(cmd)}
	cmd.Flags().StringVar(&s.dataDir, "data-dir", "", "query the local node that uses this data `DIR`")
	cmd.Flags().BoolVar(&s.ready, "ready", false, "exit with 1 unless that node is ready for requests")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error { return s.run(cmd) }
	return cmd
}

// statusCmd has the flags of status.
type statusCmd struct {
	*request
	dataDir string
	ready   bool
}

func (s *statusCmd) run(cmd *cobra.Command) error {
	settings := settingsOf(cmd)
	own, endpoints := settings.place("data-dir"), settings.place("endpoints")
	switch {
	case own == fromFlag && endpoints == fromFlag:
		return usagef("--data-dir and --endpoints both say whom to ask: name one")
	case s.ready && (endpoints == fromFlag || s.dataDir == ""):
		return usagef("--ready is about the node in --data-dir: name that, and no --endpoints")
	case s.dataDir != "" && (own == fromFlag || endpoints == fromDefault || s.ready):
		err := s.askOwn(cmd)
		// The variable may be meant for a node that does not run now, as in a container with "semanode dev".
		// Then the default endpoint is asked, which is on this machine.
		if none := (*ownNodeError)(nil); own == fromFlag || endpoints != fromDefault || !errors.As(err, &none) {
			return err
		}
	}
	return s.ask(cmd, func(ctx context.Context, c *client.Client) error {
		st, err := c.Status(ctx)
		if err != nil {
			return err
		}
		return s.show(cmd, st, s.endpoints)
	})
}

// askOwn asks the node that runs in --data-dir.
func (s *statusCmd) askOwn(cmd *cobra.Command) error {
	if s.timeout <= 0 {
		return invalid("rpc-timeout", s.timeout, "more than 0")
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), s.timeout)
	defer cancel()
	st, err := ownNodeStatus(ctx, s.dataDir)
	if err != nil {
		return err
	}
	if err := s.show(cmd, st, "the node in "+s.dataDir); err != nil || !s.ready {
		return err
	}
	_, err = askOwnNode(ctx, s.dataDir, "/readyz")
	return err
}

// show prints a status that somebody has told.
func (s *statusCmd) show(cmd *cobra.Command, st transport.ClusterStatus, asked string) error {
	p := s.printer(cmd)
	if err := p.status(st); err != nil {
		return err
	}
	if !p.json {
		for _, warning := range st.AccessWarnings() {
			fmt.Fprintln(cmd.ErrOrStderr(), "semanode: warning: "+warning)
		}
	}
	if leaderOf(st) == nil {
		return fmt.Errorf("no leader: %d of %d nodes can be reached; asked %s", reachable(st), len(st.Nodes), asked)
	}
	return nil
}

// leaderOf returns the leader's status, nil if there is none. If a deposed node still believes that
// it leads, its term is lower.
func leaderOf(st transport.ClusterStatus) *transport.NodeStatus {
	var leader *transport.NodeStatus
	for i, n := range st.Nodes {
		if n.Leader && (leader == nil || n.Term > leader.Term) {
			leader = &st.Nodes[i]
		}
	}
	return leader
}

// reachable returns how many nodes have answered the one that was asked.
func reachable(st transport.ClusterStatus) (n int) {
	for _, node := range st.Nodes {
		if node.Err == "" {
			n++
		}
	}
	return n
}
