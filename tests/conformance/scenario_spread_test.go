//go:build linux

package conformance

import (
	"context"
	"fmt"
	"strconv"
	"testing"

	"github.com/semanode/sema/tests/conformance/internal/driver"
	"github.com/semanode/sema/tests/conformance/internal/nodes"
	"github.com/semanode/sema/tests/conformance/protocol"
)

// testSpread spreads shards over workers of all drivers. After each event, every shard must have one worker, and the shares
// must be even. Calls for one shard must never overlap.
func testSpread(t *testing.T, semanode string, drivers []driver.Config) {
	runUntilJudged(t, semanode, driver.Config{}, func(s *scene) error { return runSpread(s, drivers) })
}

func runSpread(s *scene, drivers []driver.Config) error {
	var configs []driver.Config
	if err := s.try(func() { configs = s.selectWorkers(drivers) }); err != nil {
		return err
	}
	if len(configs) == 0 {
		s.t.Skipf("not applicable: no driver has the feature %q (see README.md)", protocol.FeatureSpread)
	}

	return s.try(func() {
		s.startCluster(scenario{target: nodes.Leader}) // so every client uses the target
		f := s.newFleet()
		shards := shardList(13)
		for _, config := range configs {
			f.add(config, shards)
		}
		f.awaitEven("the start")
		f.add(configs[0], shards)
		f.awaitEven("a join")
		f.requireNoMoves("a quiet period")

		f.crashWhileNodeIsCutOff()
		f.pauseWorker()
		f.outage()
		f.replaceAll(shards, f.awaitEven)
		f.replaceAll(shardList(18), f.awaitCovered)
		f.awaitEven("a change of the list")
		f.terminateAll()
		f.endIfExcused()
	})
}

// selectWorkers returns the drivers that can spread shards, in random order. A single driver is returned twice.
func (s *scene) selectWorkers(drivers []driver.Config) (configs []driver.Config) {
	for _, i := range s.rand.Perm(len(drivers)) {
		if d := s.startIfSupported(drivers[i], protocol.FeatureSpread); d != nil {
			s.must(d.Terminate(s.ctx))
			configs = append(configs, drivers[i])
		}
	}
	if len(configs) == 1 {
		configs = append(configs, configs[0])
	}
	return configs
}

// shardList returns a list with two shards that sort differently in UTF-8 and in UTF-16.
func shardList(count int) []string {
	shards := []string{"\U0001F600", "\uFF21"}
	for i := range count - len(shards) {
		shards = append(shards, "eu/"+strconv.Itoa(i))
	}
	return shards
}

// crashWhileNodeIsCutOff separates the cluster's leader, which still responds to stale reads with the old members. The failover
// must move nothing, and every driver must then notice that a worker has crashed.
func (f *fleet) crashWhileNodeIsCutOff() {
	f.nodesFail.Store(true)
	heal := f.cluster.Separate(f.cluster.Target())
	f.requireNoMoves("a failover")

	w := f.live()[0] // its driver has another worker
	f.interrupt(w)
	w.driver.Crash()
	f.awaitEven("a crash of " + w.id)

	heal()
	f.must(f.cluster.AwaitReady(f.ctx))
}

func (f *fleet) pauseWorker() {
	w := f.live()[0]
	f.interrupt(w)
	f.must(w.driver.Pause(f.ctx))
	f.awaitEven("a pause of " + w.id)

	f.must(w.driver.Resume())
	f.resume(w)
	f.awaitEven("the end of the pause")
}

// outage leaves the cluster without a quorum until all work has stopped and the TTL has passed.
func (f *fleet) outage() {
	restartFirst := f.cluster.Nodes()[0].Crash()
	restartSecond := f.cluster.Nodes()[1].Crash()
	f.sleep(spreadTTL)
	f.eventually(func(context.Context) error {
		if running := f.running(); len(running) > 0 {
			return fmt.Errorf("work continues during an outage: %v", running)
		}
		return nil
	})

	f.must(restartFirst())
	f.must(restartSecond())
	f.must(f.cluster.AwaitReady(f.ctx))
	f.awaitEven("an outage")
}

// replaceAll replaces one worker after another, as a rolling deployment does, and calls await after each.
func (f *fleet) replaceAll(shards []string, await func(event string)) {
	for _, old := range f.live() {
		f.terminate(old)
		f.add(old.config, shards)
		await("the replacement of " + old.id)
	}
}

// terminateAll requires that each worker stops its work and exits at SIGTERM.
func (f *fleet) terminateAll() {
	var terminations []func()
	for _, w := range f.live() {
		terminations = append(terminations, func() { f.terminate(w) })
	}
	f.concurrently(terminations...)
	f.requireNoOverlap()
}
