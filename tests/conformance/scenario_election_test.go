//go:build linux

package conformance

import (
	"context"
	"testing"

	"github.com/semanode/sema/tests/conformance/internal/driver"
	"github.com/semanode/sema/tests/conformance/internal/nodes"
	"github.com/semanode/sema/tests/conformance/internal/stall"
	"github.com/semanode/sema/tests/conformance/protocol"
)

// testElection runs one election among all drivers. Terms must never overlap, and each candidate must lead again after
// each fault. A busy machine can end any term early, so no step requires that a leader keeps its lock.
func testElection(t *testing.T, semanode string, drivers []driver.Config) {
	runUntilJudged(t, semanode, driver.Config{}, func(s *scene) error { return runElection(s, drivers) })
}

func runElection(s *scene, drivers []driver.Config) error {
	var candidates []candidate
	if err := s.try(func() { candidates = s.startCandidates(drivers) }); err != nil {
		return err
	}
	if len(candidates) == 0 {
		s.t.Skipf("not applicable: no driver has the feature %q (see README.md)", protocol.FeatureCampaign)
	}
	s.t.Logf("candidates: %v", candidates)

	return s.try(func() {
		s.startCluster(scenario{target: nodes.Leader})
		e := s.startElection(candidates)
		e.forEachLeader(func(current term) { current.leave() })
		e.killNodes()
		e.forEachLeader(e.partitionLeader)
		e.forEachLeader(e.revokeLeader)
		e.terminateLeaders()
	})
}

// startCandidates starts a process of each driver that can campaign, or two if there is only one such driver. Their order
// is random, so that the failures of the nodes do not always affect the same leader.
func (s *scene) startCandidates(drivers []driver.Config) []candidate {
	var candidates []candidate
	var last driver.Config
	for _, i := range s.rand.Perm(len(drivers)) {
		config := drivers[i]
		if d := s.startIfSupported(config, protocol.FeatureCampaign); d != nil {
			candidates = append(candidates, candidate{config.Name, d})
			last = config
		}
	}
	if len(candidates) == 1 {
		candidates = append(candidates, candidate{s.uniqueID(last.Name), s.startDriverWith(last)})
	}
	return candidates
}

// killNodes kills the cluster's leader during a term of the first candidate. During a term of the second, it kills another
// node, and leaves the cluster without a quorum for longer than the TTL.
func (e *election) killNodes() {
	e.awaitLeader(e.candidates[:1])
	e.must(e.cluster.SelectTarget(e.ctx, nodes.Leader))
	restartFirst := e.cluster.Target().Crash()
	e.lockState(job) // waits for the failover
	e.sleep(electionTTL / 3)

	current := e.awaitLeader(e.candidates[1:2])
	restartSecond := e.cluster.Nodes()[1].Crash()
	current.awaitEnded()
	e.sleep(electionTTL)

	e.must(restartFirst())
	e.must(restartSecond())
	e.must(e.cluster.AwaitReady(e.ctx))
	e.recovered.Store(true)
}

// partitionLeader cuts off only the elected leader, so that the next term begins as soon as its lock expires.
func (e *election) partitionLeader(current term) {
	fault := partition
	fault.Conn = current.leader.driver.Dialed
	for _, n := range e.cluster.Nodes() {
		injection := n.Proxy.Inject(fault)
		defer injection.Heal()
	}
	current.awaitEnded()
	e.awaitLeader(e.candidates)
}

func (e *election) revokeLeader(current term) {
	e.must(e.cluster.Observer().RevokeIfHeld(e.ctx, job, current.token()))
}

// terminateLeaders sends SIGTERM to each leader in turn, which must finish its work, release its lock and exit.
func (e *election) terminateLeaders() {
	var terminated []term
	e.forEachLeader(func(current term) {
		e.must(current.leader.driver.Terminate(e.ctx))
		terminated = append(terminated, current)
	})
	e.rival(job).release() // reclaims the last lock if it was left to expire

	for _, last := range terminated {
		var cause string
		e.eventually(func(ctx context.Context) (err error) {
			cause, err = e.cluster.Observer().EndCause(ctx, last.token())
			return err
		})
		if cause != "released" {
			ended := last.observations().ended.At
			expiry := ended + protocol.ToMicros(electionTTL)
			e.stalls.failf(stall.Before(ended, electionTTL).Until(expiry), "after SIGTERM, the lock of %s ended as %q, want it released", last.ID, cause)
		}
	}
}
