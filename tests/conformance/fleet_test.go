//go:build linux

package conformance

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/semanode/sema/tests/conformance/internal/driver"
	"github.com/semanode/sema/tests/conformance/internal/stall"
	"github.com/semanode/sema/tests/conformance/protocol"
)

const (
	spreadName     = "feeds"
	spreadWindDown = electionWindDown
	// spreadTTL leaves every client a renewal budget of more than 6 s, which is enough for a failover.
	spreadTTL = 15 * time.Second
)

// A shardWorker is a driver process with one spread command.
type shardWorker struct {
	id     string
	config driver.Config
	driver *driver.Driver
	shards []string

	// These fields are guarded by fleet.stateMu.
	isLive bool
	calls  map[string]*shardCall // those that have not ended, by shard
}

// A shardCall is one call of a worker's work.
type shardCall struct {
	worker          *shardWorker
	acquired, ended protocol.Event
	interrupted     bool // the process was killed or paused during the call, so it could not stop in time
}

func (c *shardCall) String() string {
	return fmt.Sprintf("%s on %q with token %d", c.worker.id, c.acquired.Name, c.acquired.Token)
}

// A fleet records the calls of all workers.
type fleet struct {
	*scene
	stalls    *stallMeter
	nodesFail atomic.Bool // a slow response is no longer a stall
	pinging   sync.Mutex  // prevents a fault of a worker during its ping

	stateMu sync.Mutex
	workers []*shardWorker
	calls   []*shardCall
	excuses map[string]error // by failure
}

func (s *scene) newFleet() *fleet {
	f := &fleet{scene: s, excuses: map[string]error{}}
	f.stalls = s.measureStallsOf(f.probe)
	return f
}

func (f *fleet) probe() {
	if !f.nodesFail.Load() {
		f.lockState(job)
	}
	f.pinging.Lock()
	defer f.pinging.Unlock()
	for _, w := range f.live() {
		if w.driver.Supports(protocol.FeaturePing) {
			f.must(w.driver.Ping(f.ctx))
		}
	}
}

// add starts a worker. All such workers have the same owner, which must not matter.
func (f *fleet) add(config driver.Config, shards []string) {
	f.start(&shardWorker{config: config, driver: f.startDriverWith(config), shards: shards}, "poller", spreadTTL)
}

// start sends a worker its command, and records its calls.
func (f *fleet) start(w *shardWorker, owner string, ttl time.Duration) *shardWorker {
	w.id = f.uniqueID(w.config.Name)
	w.calls = map[string]*shardCall{}
	cmd := protocol.Command{
		Op:       protocol.OpSpread,
		ID:       w.id,
		Client:   f.open(w.driver, f.cluster.Endpoints()).id,
		Name:     spreadName,
		Owner:    owner,
		TTL:      protocol.ToMicros(ttl),
		WindDown: protocol.ToMicros(spreadWindDown),
		Shards:   w.shards,
	}
	f.must(w.driver.Acquire(cmd, func(event protocol.Event) { f.record(w, event) }))

	f.stateMu.Lock()
	defer f.stateMu.Unlock()
	w.isLive = true
	f.workers = append(f.workers, w)
	return w
}

func (f *fleet) record(w *shardWorker, event protocol.Event) {
	f.stateMu.Lock()
	defer f.stateMu.Unlock()
	call := w.calls[event.Name]
	switch {
	case event.Type == protocol.EventAcquired && call == nil:
		call = &shardCall{worker: w, acquired: event}
		w.calls[event.Name] = call
		f.calls = append(f.calls, call)
	case event.Type == protocol.EventEnded && call != nil && event.Token == call.acquired.Token:
		call.ended = event
		delete(w.calls, event.Name)
	default:
		f.fail(fmt.Errorf("unexpected event %+v, while the worker's call for that shard is %v", event, call))
	}
}

func (f *fleet) live() (workers []*shardWorker) {
	f.stateMu.Lock()
	defer f.stateMu.Unlock()
	for _, w := range f.workers {
		if w.isLive {
			workers = append(workers, w)
		}
	}
	return workers
}

// running returns the calls of the live workers that have not ended.
func (f *fleet) running() (calls []*shardCall) {
	workers := f.live()
	f.stateMu.Lock()
	defer f.stateMu.Unlock()
	for _, w := range workers {
		calls = slices.AppendSeq(calls, maps.Values(w.calls))
	}
	return calls
}

// retire excludes a worker from the shares and the pings.
func (f *fleet) retire(w *shardWorker) {
	f.pinging.Lock()
	defer f.pinging.Unlock()
	f.stateMu.Lock()
	defer f.stateMu.Unlock()
	w.isLive = false
}

// interrupt retires a worker that is about to be killed or paused.
func (f *fleet) interrupt(w *shardWorker) {
	f.retire(w)
	f.stateMu.Lock()
	defer f.stateMu.Unlock()
	for _, call := range w.calls {
		call.interrupted = true
	}
}

func (f *fleet) resume(w *shardWorker) {
	f.stateMu.Lock()
	defer f.stateMu.Unlock()
	w.isLive = true
}

// terminate sends SIGTERM, and requires that the worker exits only after its work has ended.
func (f *fleet) terminate(w *shardWorker) {
	f.retire(w)
	f.must(w.driver.Terminate(f.ctx))
	<-w.driver.Exited()
	f.stateMu.Lock()
	defer f.stateMu.Unlock()
	if len(w.calls) > 0 {
		f.failf("after SIGTERM, %s exited during its work: %v", w.id, w.calls)
	}
}

// awaitCovered waits until each shard that a live worker knows has exactly one call.
func (f *fleet) awaitCovered(event string) { f.await(event, f.checkCovered) }

// awaitEven also waits until the shares are within one of each other, and no worker waits for a shard.
func (f *fleet) awaitEven(event string) {
	f.await(event, func() error {
		before := f.starts()
		if err := f.checkCovered(); err != nil {
			return err
		}
		shares := map[string]int{}
		for _, w := range f.live() {
			shares[w.id] = 0
		}
		for _, call := range f.running() {
			shares[call.worker.id]++
		}
		sizes := slices.Sorted(maps.Values(shares))
		if sizes[len(sizes)-1]-sizes[0] > 1 {
			return fmt.Errorf("the shares are uneven: %v", shares)
		}

		f.sleep(3 * time.Second) // every worker has read the group by then, and has queued for its share
		return f.checkSettled(before)
	})
}

func (f *fleet) await(event string, check func() error) {
	f.eventually(func(context.Context) error {
		if err := check(); err != nil {
			return fmt.Errorf("after %s: %w", event, err)
		}
		return nil
	})
	f.requireNoOverlap()
}

func (f *fleet) checkCovered() error {
	calls := map[string]int{}
	for _, call := range f.running() {
		calls[call.acquired.Name]++
	}
	for _, w := range f.live() {
		for _, shard := range w.shards {
			if calls[shard] != 1 {
				return fmt.Errorf("shard %q has %d calls: %v", shard, calls[shard], f.running())
			}
		}
	}
	return nil
}

// checkSettled returns an error if a shard has moved since the given number of starts, or is about to.
func (f *fleet) checkSettled(starts int) error {
	for _, shard := range f.live()[0].shards {
		lock := f.lockState(spreadName + "/shards/" + shard)
		if len(lock.Queue) > 0 || len(lock.Holders) != 1 {
			return fmt.Errorf("the lock of shard %q is %+v", shard, lock)
		}
	}
	if f.starts() != starts {
		return errors.New("shards are still moving")
	}
	return f.checkCovered()
}

func (f *fleet) starts() int {
	f.stateMu.Lock()
	defer f.stateMu.Unlock()
	return len(f.calls)
}

// requireNoMoves requires that no call starts or ends for longer than the TTL.
func (f *fleet) requireNoMoves(event string) {
	before := f.starts()
	began := protocol.Now()
	f.sleep(spreadTTL + time.Second)
	err := f.checkSettled(before)
	if err == nil {
		return
	}
	f.stateMu.Lock()
	defer f.stateMu.Unlock()
	f.failUnlessStalled(f.firstMoveAfter(began), fmt.Sprintf("during %s: %v", event, err))
}

// firstMoveAfter returns when a call next started or ended, or else the current time. The caller must hold stateMu.
func (f *fleet) firstMoveAfter(since protocol.Micros) protocol.Micros {
	first := protocol.Now()
	for _, call := range f.calls {
		for _, at := range []protocol.Micros{call.acquired.At, call.ended.At} {
			if at > since {
				first = min(first, at)
			}
		}
	}
	return first
}

// requireNoOverlap requires that each call has ended before the shard's call with the next token began.
func (f *fleet) requireNoOverlap() {
	f.stateMu.Lock()
	defer f.stateMu.Unlock()
	slices.SortFunc(f.calls, func(a, b *shardCall) int { return cmp.Compare(a.acquired.Token, b.acquired.Token) })
	latest := map[string]*shardCall{}
	for _, later := range f.calls {
		earlier := latest[later.acquired.Name]
		latest[later.acquired.Name] = later
		if earlier == nil {
			continue
		}
		began := later.acquired.At
		switch {
		case earlier.acquired.Token == later.acquired.Token:
			f.failf("%v and %v have the same token", earlier, later)
		case earlier.ended.Confirmed > began:
			f.failf("%v passed a check after %v had begun", earlier, later)
		case earlier.ended.At > began && !earlier.interrupted:
			f.failUnlessStalled(began, fmt.Sprintf("%v ended after %v had begun", earlier, later))
		}
	}
}

// failUnlessStalled fails the scenario, unless the machine stalled in the TTL before the failure. It then records the
// excuse, and the remaining events still run. The caller must hold stateMu.
func (f *fleet) failUnlessStalled(at protocol.Micros, failure string) {
	f.excuses[failure] = f.stalls.excuse(stall.Before(at, spreadTTL), failure)
}

// endIfExcused ends the scenario as not judged if a stall has excused a failure.
func (f *fleet) endIfExcused() {
	f.stateMu.Lock()
	defer f.stateMu.Unlock()
	var excuses []error
	for _, failure := range slices.Sorted(maps.Keys(f.excuses)) {
		excuses = append(excuses, f.excuses[failure])
	}
	f.must(errors.Join(excuses...))
}
