//go:build linux

package conformance

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/semanode/sema/internal/lib/network/loopback"
	"github.com/semanode/sema/internal/testkit/proxy"
	"github.com/semanode/sema/tests/conformance/internal/driver"
	"github.com/semanode/sema/tests/conformance/internal/judge"
	"github.com/semanode/sema/tests/conformance/internal/nodes"
	"github.com/semanode/sema/tests/conformance/internal/schedule"
	"github.com/semanode/sema/tests/conformance/protocol"
)

// seedRun is one run of a schedule, on a cluster that all drivers share.
type seedRun struct {
	seed     uint64
	schedule schedule.Schedule
	cluster  *nodes.Cluster
	subjects []*subject
	meter    *meter

	starting sync.WaitGroup // the holders and waiters that are not yet in place
	begun    chan struct{}  // closed when the faults begin
	slip     time.Duration  // how much later than scheduled that was; valid once begun is closed
	healed   chan struct{}  // closed when all faults have ended
}

// run adds its results to those of each driver. It returns an error if the suite itself has failed.
func (r *seedRun) run(t *testing.T, semanode string, drivers []driver.Config, all map[string]*results) (err error) {
	ctx := t.Context()
	dir := t.TempDir()
	defer os.RemoveAll(dir) // before the next seed needs the space
	r.cluster, err = nodes.Start(ctx, nodes.Config{Semanode: semanode, Dir: dir, Size: schedule.Nodes, MaxMemory: "512MB"})
	if err != nil {
		return err
	}
	defer r.cluster.Close()
	if err := r.cluster.SelectTarget(ctx, nodes.Leader); err != nil {
		return err
	}
	for _, config := range drivers {
		s := &subject{run: r, scene: &scene{t: t, dir: t.TempDir(), began: protocol.Now(), cluster: r.cluster, config: config}}
		s.ctx, s.fail = context.WithCancelCause(ctx)
		defer s.close()
		if err := s.start(); err != nil {
			return fmt.Errorf("%s: %w\n%s", config.Name, err, logTails(s.dir))
		}
		if s.driver.Supports(protocol.FeaturePing) {
			r.subjects = append(r.subjects, s)
		}
	}

	r.forEachSubject((*subject).runStrandings)
	r.forEachSubject((*subject).runBurst)
	r.selectBatching()
	r.forEachSubject((*subject).holdIdleLocks)
	if err := r.runFaults(ctx); err != nil {
		return fmt.Errorf("%w\n%s", err, logTails(dir))
	}
	r.forEachSubject((*subject).checkRecovery)
	for _, s := range r.subjects {
		measured := r.meter.measurements(s.driver)
		if *explain {
			t.Logf("seed %d, %s:\n%s%s", r.seed, s.config.Name, r.schedule, measured)
		}
		if err := s.judge(measured, all[s.config.Name]); err != nil {
			all[s.config.Name].fail(fmt.Sprintf("seed %d:\n%v\n\nSchedule, whose faults began %.1fs late:\n%s\nMeasurements:\n%s\n%sRepeat with: %s",
				r.seed, err, r.slip.Seconds(), r.schedule, measured, logTails(s.dir), repeatCommand(r.seed)))
		}
	}
	return nil
}

func (r *seedRun) forEachSubject(f func(*subject)) {
	var wg sync.WaitGroup
	for _, s := range r.subjects {
		wg.Go(func() { f(s) })
	}
	wg.Wait()
}

// runFaults runs the faults and the acquisitions of the schedule, and measures the delays meanwhile.
func (r *seedRun) runFaults(ctx context.Context) (err error) {
	if r.meter, err = startMeter(ctx, r.cluster, r.subjects); err != nil {
		return err
	}
	defer r.meter.stop()
	r.begun = make(chan struct{})
	r.healed = make(chan struct{})
	var acquisitions, faults sync.WaitGroup
	defer acquisitions.Wait()
	defer close(r.healed)
	r.starting.Add(len(r.subjects))
	acquisitions.Go(func() { r.forEachSubject((*subject).runAcquisitions) })
	r.starting.Wait()
	r.slip = max(0, r.meter.now()-schedule.Calm)
	close(r.begun)

	errs := make([]error, len(r.schedule.Faults))
	var processes [schedule.Nodes]sync.Mutex // a late fault must not run into the next one of the same process
	for i, f := range r.schedule.Faults {
		faults.Go(func() {
			<-r.at(f.From)
			if f.Direction == "" {
				processes[f.Node].Lock()
				defer processes[f.Node].Unlock()
			}
			if f.Kind != schedule.Delay {
				defer r.meter.beginOutage(f.Node)()
			}
			heal, err := r.inject(ctx, f)
			<-r.at(f.To)
			errs[i] = errors.Join(err, heal())
		})
	}
	faults.Wait()
	return errors.Join(errs...)
}

// at waits until the faults have begun, and returns a channel that is ready at a time of the schedule.
func (r *seedRun) at(t time.Duration) <-chan time.Time {
	<-r.begun
	return time.After(t + r.slip - r.meter.now())
}

// inject starts a fault. The caller must call heal, even after an error.
func (r *seedRun) inject(ctx context.Context, f schedule.Fault) (heal func() error, err error) {
	node := r.cluster.Nodes()[f.Node]
	action := proxy.Stall
	switch f.Kind {
	case schedule.Freeze:
		return node.Freeze(ctx)
	case schedule.Kill:
		return node.Crash(), nil
	case schedule.CutOff:
		rejoin := r.cluster.Separate(node)
		return func() error { rejoin(); return nil }, nil
	case schedule.Delay:
		action = proxy.Delay
	}
	fault := proxy.Fault{Latency: f.Latency, SpareNew: f.Kind == schedule.Hang}
	if f.Direction != schedule.Responses {
		fault.Requests = action
	}
	if f.Direction != schedule.Requests {
		fault.Responses = action
	}
	in := node.Proxy.Inject(fault)
	return func() error {
		if f.Kind == schedule.Drop || f.Kind == schedule.Hang {
			in.Disconnect()
		}
		in.Heal()
		return nil
	}, nil
}

// subject is one driver in a seedRun. It has its own scene, so that its failure does not stop the others.
type subject struct {
	*scene
	run       *seedRun
	endpoints []string
	http1     []*proxy.Proxy // in front of the shared proxies, for driver.Config.RejectHTTP2
	balancers []*balancer
	findings  []finding      // guarded by mu
	batching  bool           // the holders renew in batches
	idle      []*acquisition // see holdIdleLocks
}

// finding is the behavior of a client in one case.
type finding struct {
	property  judge.Property
	applies   func(judge.Measurements) bool // reports whether the contract covers the case
	violation error                         // nil if the client has kept the property
}

func (s *subject) start() (err error) {
	for _, addr := range s.cluster.Endpoints() {
		if s.config.RejectHTTP2 {
			p, err := proxy.ListenAndRecord(loopback.FreeAddr(), addr)
			if err != nil {
				return err
			}
			p.RejectHTTP2()
			s.http1 = append(s.http1, p)
			addr = p.Addr()
		}
		s.endpoints = append(s.endpoints, addr)
	}
	if s.driver, err = driver.Start(s.ctx, s.config, filepath.Join(s.dir, "driver.log")); err == nil {
		s.tasks.Go(func() { s.must(s.driver.Wait()) })
	}
	return err
}

func (s *subject) close() {
	s.fail(context.Canceled)
	if s.driver != nil {
		s.driver.Close()
	}
	for _, b := range s.balancers {
		b.close()
	}
	for _, p := range s.http1 {
		p.Close()
	}
	s.tasks.Wait()
}

func (s *subject) record(f finding) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.findings = append(s.findings, f)
}

// judge counts the cases, and returns the violations of the contract.
func (s *subject) judge(m judge.Measurements, r *results) error {
	r.addLoad(m)
	errs := []error{context.Cause(s.ctx)}
	if err := s.checkHistory(); err != nil {
		errs = append(errs, fmt.Errorf("%s: %w", safety.Name, err))
	}
	withoutStalls := m
	withoutStalls.Stalls = nil
	for _, f := range s.findings {
		applies := f.applies == nil || f.applies(m)
		r.count(f.property, applies)
		switch {
		case f.violation == nil:
		case applies:
			errs = append(errs, fmt.Errorf("%s: %w", f.property.Name, f.violation))
		case f.applies(withoutStalls):
			fmt.Printf("Generated/%s: seed %d: %v, because the machine stalled: %v\n", s.config.Name, s.run.seed, errNotJudged, f.violation)
		case *explain:
			s.t.Logf("seed %d: outside the contract: %v", s.run.seed, f.violation)
		}
	}
	return errors.Join(errs...)
}
