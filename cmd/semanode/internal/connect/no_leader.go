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
	var failed *client.NoLeaderError
	if !errors.As(err, &failed) || !slices.ContainsFunc(failed.Endpoints, hasNoLeader) {
		return err
	}
	advice := `there is no leader: run "semanode status" to see which nodes are down`
	if cmd.Flags().Lookup("stale") != nil {
		advice += ", or add --stale to read one node's last known state"
	}
	return fmt.Errorf("%w\n%s", err, advice)
}

func hasNoLeader(e client.EndpointError) bool {
	var notLeader *sema.NotLeaderError
	return errors.As(e.Err, &notLeader) && notLeader.Leader.ID == ""
}
