package admincmd

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/semanode/sema/cmd/semanode/internal/output"
	"github.com/semanode/sema/cmd/semanode/internal/quorum"
	"github.com/semanode/sema/internal/client/rpcclient"
)

// toleranceJSON holds the fields that --fault-tolerant adds to the JSON output.
type toleranceJSON struct {
	FaultTolerant bool   `json:"faultTolerant"`
	Reason        string `json:"faultTolerantReason,omitempty"`
}

// checkRemoteTolerance implements --fault-tolerant for --endpoints.
func (s *statusCmd) checkRemoteTolerance(cmd *cobra.Command) error {
	c, err := s.Open()
	if err != nil {
		return err
	}
	defer c.Close()
	query := func(context.Context) (sample quorum.Sample, err error) {
		err = s.Request(cmd, func(ctx context.Context) error {
			sample, err = quorum.Query(ctx, c.Client)
			return err
		})
		return sample, err
	}
	return s.checkTolerance(cmd, query)
}

// checkLocalTolerance implements --fault-tolerant for --data-dir.
func (s *statusCmd) checkLocalTolerance(cmd *cobra.Command) error {
	node := "the node in " + s.dataDir
	query := func(ctx context.Context) (quorum.Sample, error) {
		ctx, cancel := context.WithTimeout(ctx, s.Timeout)
		defer cancel()
		st, err := socketStatus(ctx, s.dataDir)
		st.Queried = []string{node}
		return quorum.Sample{Status: st, Views: []rpcclient.View{{Endpoint: node, Status: st}}}, err
	}
	err := s.checkTolerance(cmd, query)
	if err != nil || !s.ready {
		return err
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), s.Timeout)
	defer cancel()
	_, err = querySocket(ctx, s.dataDir, "/readyz")
	return err
}

// checkTolerance waits until the cluster can lose a voter, and prints the last status. It does not look for deadlocks,
// because the result would be out of date by the time the command exits.
func (s *statusCmd) checkTolerance(cmd *cobra.Command, query func(context.Context) (quorum.Sample, error)) error {
	result, err := quorum.Await(cmd.Context(), s.Timeout, query, quorum.FaultTolerant)
	if err != nil {
		return err
	}
	tolerance := &toleranceJSON{FaultTolerant: result.Problem == nil}
	if result.Problem != nil {
		tolerance.Reason = output.OneLine(result.Problem)
	}
	p := s.Printer()
	if err := printStatus(p, result.Status, deadlocksUnchecked, tolerance, s.layout()); err != nil {
		return err
	}
	printWarnings(cmd, p, result.Status)
	if result.Problem != nil {
		return fmt.Errorf("the cluster cannot lose a voter: %w", result.Problem)
	}
	if p.JSON {
		return nil
	}
	voters, healthy := result.Members.Count()
	return p.Printf("\nthe cluster can lose a voter: %d of %d voters are healthy\n", healthy, voters)
}
