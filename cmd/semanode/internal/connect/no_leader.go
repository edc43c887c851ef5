package connect

import (
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
)

// ExplainNoLeader adds the next steps to err, if a node has responded that it has no leader.
func ExplainNoLeader(cmd *cobra.Command, err error) error {
	if failed, ok := errors.AsType[*client.NoLeaderError](err); !ok || !slices.ContainsFunc(failed.Endpoints, hasNoLeader) {
		return err
	}
	advice := `there is no leader: run "semanode status" to see which nodes are down`
	if cmd.Flags().Lookup("stale") != nil {
		advice += ", or add --stale to read one node's last known state"
	}
	return fmt.Errorf("%w\n%s", err, advice)
}

func hasNoLeader(e client.EndpointError) bool {
	notLeader, ok := errors.AsType[*sema.NotLeaderError](e.Err)
	return ok && notLeader.Leader.ID == ""
}
