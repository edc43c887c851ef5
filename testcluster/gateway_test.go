package testcluster

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/redis"
	"github.com/semanode/sema/internal/testkit/gate"
	"github.com/semanode/sema/internal/testkit/oracle"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/testcluster/internal/bubble"
	"github.com/semanode/sema/testcluster/internal/redisload"
)

// The gateway is used only in test files, so that users of this package do not link a Lua interpreter.

var (
	gatewayDuration = flag.Duration("gateway-duration", 0, "virtual time for which TestGatewayChaos injects random faults of all kinds")
	gatewaySeed     = flag.Uint64("gateway-seed", 0, "seed of TestGatewayChaos; random if 0")
)

// TestGatewayChaos runs Redis lock clients and native lockers on the same names while nodes, gateways and links fail.
func TestGatewayChaos(t *testing.T) {
	testutil.Slow(t)
	duration := *gatewayDuration
	if duration == 0 && testutil.LongEnabled() {
		duration = 10 * time.Minute
	}
	run := runGateways(t, *gatewaySeed, duration, func(s redis.Backend) redis.Backend { return delayingSwapper{s} })
	t.Log(run)
	if err := errors.Join(run.violations, run.checkConclusive()); err != nil {
		t.Errorf("seed %d: %v\nfaults:\n%s", run.opts.Seed, err, strings.Join(run.events, "\n"))
	}
}

// gatewaySchedule starts every run. Machines c1 and c2 run the gateways.
const gatewaySchedule = `
1s c1 lost-answers 20s
3s c2 late-copies 15s
10s c2 gateway-kill 1s
22s leader kill 4s
28s c1 gateway-kill 2s
32s leader isolate 6s
42s c2 client-isolated 10s
44s leader transfer 2s
54s leader halves 6s
64s all power-cut-all 2s
70s c2 lost-answers 15s
74s c1 gateway-kill 1s
78s leader kill 3s
`

const gatewayScheduleLength = 90 * time.Second

// gatewayRun is a chaos run with gateways.
type gatewayRun struct {
	chaosRun
	wrap       swapperWrapper
	gateways   map[string]*gateway // by machine
	history    *redisload.History
	report     ChaosReport
	tallies    map[string]*Tally
	required   Schedule
	violations error
}

// swapperWrapper, if not nil, changes how a gateway's swaps reach the cluster.
type swapperWrapper func(redis.Backend) redis.Backend

// runGateways runs gatewaySchedule, and then random faults for the given time.
func runGateways(t *testing.T, seed uint64, random time.Duration, wrap swapperWrapper) *gatewayRun {
	t.Helper()
	r := &gatewayRun{wrap: wrap, gateways: map[string]*gateway{}}
	var err error
	r.opts, err = ChaosOptions{Options: Options{Seed: seed, ElectionTimeout: time.Second}, Duration: gatewayScheduleLength + random,
		Faults: append(Faults(), r.killFault())}.withDefaults()
	if err != nil {
		t.Fatal(err)
	}
	if r.required, err = ParseSchedule(gatewaySchedule); err != nil {
		t.Fatal(err)
	}
	r.opts.Schedule = slices.Clone(r.required)
	// The required faults are repeated in the list, so that they are drawn more often than the others.
	weighted := slices.Clone(r.opts.Faults)
	for _, step := range r.required {
		weighted = append(weighted, weighted[slices.IndexFunc(weighted, func(f Fault) bool { return f.Name == step.Fault })])
	}
	for _, step := range DrawSchedule(r.opts.Seed, random, 8*time.Second, weighted) {
		step.At += gatewayScheduleLength
		r.opts.Schedule = append(r.opts.Schedule, step)
	}
	if err := checkFaults(r.opts.Faults, r.opts.Schedule); err != nil {
		t.Fatal(err)
	}
	bubble.Run(t, r.run)
	if t.Failed() {
		t.FailNow()
	}
	byLog := oracle.ByTheLog(oracle.History{}, r.report.log, oracle.Limits{Overstay: 5*time.Second + 2*r.opts.ElectionTimeout})
	for _, v := range slices.Concat(r.report.Violations, byLog.Violations) {
		r.violations = errors.Join(r.violations, fmt.Errorf("%s: %s", v.Verdict, v.Text))
	}
	for _, note := range slices.Concat(byLog.Skipped, byLog.Undecided) {
		r.violations = errors.Join(r.violations, fmt.Errorf("the log was not checked: %v", note))
	}
	r.violations = errors.Join(r.violations, r.history.Check(r.report.log))
	return r
}

// run performs the part of a run that takes place in virtual time.
func (r *gatewayRun) run(t *testing.T) {
	r.c = New(t, r.opts.Options)
	r.rec = oracle.NewRecorder()
	r.history = redisload.NewHistory(func() time.Duration { return r.rec.At(time.Now()) })
	r.c.Leader()
	var addrs []string
	for range 2 {
		g := &gateway{c: r.c, machine: r.c.Client(), wrap: r.wrap}
		if err := g.start(); err != nil {
			t.Fatal(err)
		}
		defer g.kill()
		r.gateways[g.machine.Name] = g
		addrs = append(addrs, g.addr())
	}
	var tasks []func(context.Context)
	native := r.c.Client()
	for i := range uint64(2) {
		tasks = append(tasks, redisload.NewNative(r.history, fmt.Sprint("native", i), r.opts.Seed+i, native.Client).Run)
	}
	apps := r.c.net.Host("apps", new(gate.Gate))
	for i := range uint64(5) {
		tasks = append(tasks, redisload.NewLibrary(r.history, fmt.Sprint("library", i), r.opts.Seed+10+i, apps.Dial, addrs).Run)
	}
	for i := range uint64(2) {
		tasks = append(tasks, redisload.NewLibrary(r.history, fmt.Sprint("pipeliner", i), r.opts.Seed+20+i, apps.Dial, addrs).RunPipelines)
	}
	nemesis := newNemesis(r.c, r.opts.Faults, r.opts.Seed, r.event)
	stop := background(append(tasks, func(ctx context.Context) { nemesis.run(r.opts.Schedule, ctx.Done()) })...)
	<-time.After(r.opts.Duration)
	stop()
	r.tallies = nemesis.tallies
	for _, err := range nemesis.errs {
		r.report.violated("recovery", err)
	}
	redisload.NewLibrary(r.history, "reader", r.opts.Seed, apps.Dial, addrs).ReadAll()
	r.checkRecovery(&r.report)
}

// checkConclusive returns an error unless each required fault had an effect and each important reply occurred.
func (r *gatewayRun) checkConclusive() (err error) {
	for _, step := range r.required {
		if r.tallies[step.Fault].Proven == 0 {
			err = errors.Join(err, fmt.Errorf("inconclusive run: fault %s had no effect", step.Fault))
		}
	}
	counts := r.history.Counts()
	for _, want := range []string{"SET NX: OK", "SET NX: nil", "GET: value", "GET: nil", "GET: failed", "SEMA.TOKEN: OK",
		"lock script: nil", "extend script: OK", "unlock script: 1", "native acquire: OK", "swap on a native lock: native",
		"pipelined SET NX: OK", "pipelined SET NX: nil", "pipelined SET NX: unknown", "pipelined unlock script: 1"} {
		if counts[want] < int(r.opts.Duration/time.Minute) {
			err = errors.Join(err, fmt.Errorf("inconclusive run: %q occurred %d times, want once per minute", want, counts[want]))
		}
	}
	for _, want := range []string{"SET NX without a TTL: OK", "lock script: OK", "unlock script: 2", "DEL: native", "DEL: 1"} {
		if counts[want] == 0 && r.opts.Duration > 5*time.Minute { // a short run may miss these
			err = errors.Join(err, fmt.Errorf("inconclusive run: %q never occurred", want))
		}
	}
	return err
}

func (r *gatewayRun) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "seed %d, %v; %v\n", r.opts.Seed, r.opts.Duration, r.report.lockHistory)
	counts := r.history.Counts()
	for _, what := range slices.Sorted(maps.Keys(counts)) {
		fmt.Fprintf(&b, "%7d %s\n", counts[what], what)
	}
	b.WriteString("faults with an effect:")
	for _, name := range slices.Sorted(maps.Keys(r.tallies)) {
		if n := r.tallies[name].Proven; n > 0 {
			fmt.Fprintf(&b, " %s %d", name, n)
		}
	}
	return b.String()
}

func (r *gatewayRun) killFault() Fault {
	return Fault{
		Name: "gateway-kill", About: "a gateway's process is killed", On: OnClient, MinFor: 100 * time.Millisecond, MaxFor: 10 * time.Second,
		Applies: func(_ *Cluster, on string) bool { return r.gateways[on] != nil },
		Inject: func(_ *Cluster, on string, _ *rand.Rand) Injury {
			g := r.gateways[on]
			select { // the worst moment is while a write is on its way
			case <-g.writing:
			case <-time.After(2 * time.Second):
			}
			g.kill()
			return Injury{Undo: g.start, Proof: fixedProof("the gateway was killed")}
		},
	}
}

// gateway is a Redis gateway process on a client's machine, and so is subject to that client's faults.
type gateway struct {
	c       *Cluster
	machine *Client
	wrap    swapperWrapper
	writing chan struct{} // receives a value, if a receiver is waiting, shortly after a write was sent
	stop    func() error  // nil if the process is not running
}

func (g *gateway) addr() string { return g.machine.Name + ":6390" }

func (g *gateway) start() error {
	cl, err := g.c.connect(g.machine, endpoints(g.c.IDs()))
	if err != nil {
		return err
	}
	g.writing = make(chan struct{})
	var swapper redis.Backend = cl.Backend()
	if g.wrap != nil {
		swapper = g.wrap(swapper)
	}
	server, err := redis.Open(redis.Config{Backend: notifyingSwapper{swapper, g.writing}, CommandTimeout: 6 * time.Second})
	if err != nil {
		return errors.Join(err, cl.Close())
	}
	listener, err := g.machine.net.Listen(context.Background(), g.addr())
	if err != nil {
		return errors.Join(err, server.Close(), cl.Close())
	}
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(listener) }) // fails when the machine goes down
	g.stop = func() error {
		defer serving.Wait()
		return errors.Join(server.Close(), cl.Close())
	}
	return nil
}

// kill cuts the process off before it closes anything, so that it cannot clean up.
func (g *gateway) kill() {
	if g.stop == nil {
		return
	}
	g.machine.net.Down()
	g.machine.gate.Open()
	_ = g.stop() // its connections are gone
	g.stop = nil
	g.machine.net.Up()
}

// notifyingSwapper notifies a waiting receiver when a write has probably reached the leader but has no response yet.
type notifyingSwapper struct {
	redis.Backend
	writing chan<- struct{}
}

func (s notifyingSwapper) Swap(ctx context.Context, req wire.SwapRequest) (wire.SwapResult, error) {
	if slices.ContainsFunc(req.Steps, func(step wire.SwapStep) bool { return step.Action != wire.SwapCheck }) {
		defer time.AfterFunc(1200*time.Microsecond, func() {
			select {
			case s.writing <- struct{}{}:
			default:
			}
		}).Stop()
	}
	return s.Backend.Swap(ctx, req)
}

// delayingSwapper reports an unknown outcome for some swaps at once, and delivers them a little later.
type delayingSwapper struct{ redis.Backend }

func (s delayingSwapper) Swap(ctx context.Context, req wire.SwapRequest) (wire.SwapResult, error) {
	if len(req.Steps) <= 2 || rand.N(10) > 0 { // only pipelines have larger batches
		return s.Backend.Swap(ctx, req)
	}
	time.AfterFunc(rand.N(10*time.Millisecond), func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		_, _ = s.Backend.Swap(ctx, req) // nothing waits for the response
	})
	return wire.SwapResult{}, sema.ErrOutcomeUnknown
}
