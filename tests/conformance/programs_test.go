//go:build linux

package conformance

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"sync"

	"github.com/semanode/sema/tests/conformance/internal/driver"
	"github.com/semanode/sema/tests/conformance/internal/stall"
	"github.com/semanode/sema/tests/conformance/protocol"
)

// slowCleanupWarning matches what a client may log about a cleanup that outlasts the TTL.
var slowCleanupWarning = regexp.MustCompile(`has not stopped|still holds its lock`)

// program is a driver process with one acquire, campaign or spread whose work has a cleanup. Each call of that work is
// an acquisition of the scene.
type program struct {
	protocol.Command
	scene   *scene
	driver  *driver.Driver
	names   []string // of the locks
	started protocol.Micros

	mu    sync.Mutex
	calls map[string]*acquisition // the latest for each name
}

// startProgram sends the command. Only a spread uses the shards.
func (s *scene) startProgram(d *driver.Driver, op protocol.Op, block protocol.Block, shards ...string) *program {
	id := s.uniqueID(string(op))
	p := &program{scene: s, driver: d, started: protocol.Now(), calls: map[string]*acquisition{}}
	p.Command = protocol.Command{
		Op:     op,
		ID:     id,
		Client: s.openWith(d, protocol.Command{Endpoints: s.cluster.Endpoints(), Logger: true}).id,
		Name:   job,
		Owner:  id,
		TTL:    protocol.ToMicros(renewalTTL),
		Block:  block,
	}
	p.names = []string{job}
	if op == protocol.OpSpread {
		p.Shards = shards
		p.names = nil
		for _, shard := range shards {
			p.names = append(p.names, p.lockName(shard))
		}
	}
	s.must(d.Acquire(p.Command, p.record))
	return p
}

func (p *program) lockName(shard string) string {
	if p.Op == protocol.OpSpread {
		return job + "/shards/" + shard
	}
	return job
}

func (p *program) record(event protocol.Event) {
	p.mu.Lock()
	defer p.mu.Unlock()
	name := p.lockName(event.Name)
	call := p.calls[name]
	if call == nil || closed(call.ended) {
		cmd := p.Command
		cmd.ID = p.scene.uniqueID(p.ID + "-call")
		cmd.Name = name
		call = p.scene.newAcquisition(cmd)
		call.send = p.send
		call.update(func(o *observations) { o.started = p.started }) // the driver does not report its requests
		p.calls[name] = call
	}
	call.record(event) // rejects a repeated event, and the start of a second call
}

func (p *program) send(op protocol.Op) {
	p.scene.must(p.driver.Send(protocol.Command{Op: op, ID: p.ID}))
}

// latestCall returns the latest call for a lock, or nil.
func (p *program) latestCall(name string) *acquisition {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.calls[name]
}

func (p *program) awaitCall(name string) *acquisition {
	p.scene.eventually(func(context.Context) error {
		if p.latestCall(name) == nil {
			return fmt.Errorf("%s has not started its work under %q", p.ID, name)
		}
		return nil
	})
	return p.latestCall(name).awaitAcquired()
}

// stop ends the program without a delay in its cleanups.
func (p *program) stop() {
	p.send(protocol.OpRelease)
	p.scene.must(p.driver.Shutdown())
	p.awaitExit()
}

func (p *program) awaitExit() {
	p.scene.eventually(func(context.Context) error {
		if !closed(p.driver.Exited()) {
			return fmt.Errorf("the shutdown of %s has not finished", p.ID)
		}
		return nil
	})
}

// requireLog requires that the client has logged a failed cleanup, or else that it has not logged the notification.
func (p *program) requireLog(stalls *stallMeter) {
	if p.Block == protocol.BlockFailing {
		p.awaitLoggedFailure()
		return
	}
	for line := range strings.Lines(p.log()) {
		if strings.Contains(line, job) && !slowCleanupWarning.MatchString(line) {
			lifetime := stall.Period{From: p.started, To: protocol.Now()}
			stalls.failf(lifetime, "%s has logged a warning at an orderly stop: %q", p.ID, line)
		}
	}
}

func (p *program) awaitLoggedFailure() {
	p.scene.eventually(func(context.Context) error {
		if !strings.Contains(p.log(), protocol.CleanupFailure) {
			return fmt.Errorf("%s has not logged its failed cleanup", p.ID)
		}
		return nil
	})
}

func (p *program) log() string {
	log, err := p.driver.Log()
	p.scene.must(err)
	return log
}

// measureStallsOfPrograms is like measureStalls, for processes that exit during the scenario.
func (s *scene) measureStallsOfPrograms(programs ...*program) *stallMeter {
	return s.measureStallsOf(func() {
		for _, p := range programs {
			if p.driver.Supports(protocol.FeaturePing) {
				_ = p.driver.Ping(s.ctx) // fails after the shutdown, and any other exit fails the scene
			}
		}
		s.lockState(job)
	})
}
