package testcluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/lib/wakeup"
	"github.com/semanode/sema/testcluster/internal/bubble"
)

// Section is a critical section: work that runs while a lock is held. ctx is canceled when the lock
// is lost. Several workers call the section, normally one at a time, or as many at once as
// [ExerciseOptions.Terms] allows. It may return any error.
type Section func(ctx context.Context, lock *Held) error

// ExerciseOptions configures [Exercise]. The zero value is ready to use.
type ExerciseOptions struct {
	Options
	// RealTime runs the exercise in real time, so that the section may use sockets and subprocesses.
	// The cluster is still simulated. A slow machine can delay any goroutine, so two things differ:
	//   - Work after cancellation is a mistake only if one goroutine keeps calling [Held.Do] for 100 ms.
	//   - A pause also delays the cancellation of ctx until the effect returns, by up to three more TTLs.
	//     The effect thus reaches the resource even if it uses ctx, as a request in flight would.
	RealTime bool
	// Name is the name of the semaphore. The default is "exercise".
	Name string
	// Terms holds the options of every acquire. The zero value is an exclusive lock. With Permits set
	// to 4, four sections may run at once.
	Terms sema.Terms
	// Workers is the number of competing workers, each on its own machine. The default is two more than
	// can hold the lock at once, and 3 for exclusive and shared locks.
	Workers int
	// TTL is the TTL of the locks. The default is 5 s, or 500 ms with RealTime.
	TTL time.Duration
	// Timeout is the older name of TTL. If both are set, they must be equal.
	Timeout time.Duration
	// Duration is the length of the exercise. The default is 10 min of virtual time, or 30 s with RealTime.
	Duration time.Duration
	// Gap is the average time between cluster faults. The default is 10 s, or 5 s with RealTime.
	Gap time.Duration
	// Faults lists the faults to choose from. If it is nil, Faults() is used. With RealTime, the default
	// is node crashes, isolation, delays and lost responses, each for up to four TTLs.
	Faults []Fault
	// StallEvery is the average number of effects between pauses of the holder. A pause comes just
	// before an effect and lasts up to three TTLs. The default is 5, or 3 with RealTime.
	StallEvery int
	// RevokeEvery, if not zero, is the average time between revocations of the current holder's lock.
	// The holder's context is then canceled with [sema.ErrRevoked].
	RevokeEvery time.Duration
}

func (o ExerciseOptions) withDefaults() (ExerciseOptions, error) {
	ttlErr := sema.IsolateOptions{TTL: o.TTL, Timeout: o.Timeout}.Validate() // the same rules apply
	o.TTL = cmp.Or(o.TTL, o.Timeout)
	if o.RealTime {
		o = o.withRealTimeDefaults()
	}
	var err error
	o.Options, err = o.Options.withDefaults()
	o.Name = cmp.Or(o.Name, "exercise")
	if o.Workers == 0 {
		o.Workers = 3
		if !o.Terms.Shared {
			o.Workers = maxHolders(o.Terms) + 2
		}
	}
	o.TTL = cmp.Or(o.TTL, 5*time.Second)
	o.Duration = cmp.Or(o.Duration, 10*time.Minute)
	o.Gap = cmp.Or(o.Gap, 10*time.Second)
	o.StallEvery = cmp.Or(o.StallEvery, 5)
	if o.Faults == nil {
		o.Faults = Faults()
	}
	return o, errors.Join(err, sema.ValidateName(o.Name), ttlErr, o.Terms.ValidateFor(o.Name),
		within("Workers", o.Workers, 1, maxWorkers), within("StallEvery", o.StallEvery, 1, 1<<20),
		within("Duration", o.Duration, time.Second, maxDuration), within("Gap", o.Gap, time.Millisecond, maxDuration),
		within("RevokeEvery", o.RevokeEvery, 0, maxDuration))
}

// minSections is the number of sections and accepted effects that a conclusive exercise needs.
const minSections = 10

// ExerciseReport is the result of an exercise.
type ExerciseReport struct {
	Seed     uint64
	Sections int              // sections that were run
	Accepted int              // effects that succeeded
	Refused  int              // effects that returned an error, for example from a fencing check
	Stalls   int              // pauses of a holder before an effect
	Lost     int              // sections that lost their lock while running
	Faults   map[string]Tally // cluster faults, by name
	// Mistakes lists the bugs found in the section, at most one of each kind.
	Mistakes []Mistake
	// Trouble lists the reasons why the exercise is inconclusive.
	Trouble []error
}

// OK reports whether the exercise was conclusive and found no mistakes.
func (r ExerciseReport) OK() bool { return len(r.Mistakes) == 0 && len(r.Trouble) == 0 }

// String returns the report as text.
func (r ExerciseReport) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "seed %d: %d sections ran, with %d effects accepted and %d rejected; "+
		"%d holders were paused, %d lost their lock while working; cluster faults:",
		r.Seed, r.Sections, r.Accepted, r.Refused, r.Stalls, r.Lost)
	r.writeFindings(&b)
	return b.String()
}

// Exercise runs a critical section with several workers on a real cluster, and
// injects faults: it pauses holders, drops responses, lets locks expire and kills leaders. It fails
// the test, and prints the relevant events, if:
//
//   - two sections worked at once or, with permits, more than the limit allows;
//   - a section kept working after its context was canceled; or
//   - a write with an old token was accepted after a write with a newer one. With permits, this
//     means a write that [fence.Admit] rejects: its lock had already ended when a newer lock was
//     granted, and the newer holder has written.
//
// Exercise does not check the result of the work. It passes if a transfer is left half done because
// the lock was lost between two steps, or if a section uses a sum that another worker has since
// changed. Check your own invariants after Exercise returns; see the examples.
//
// Only what the section does through [Held.Do] counts as work. Unless [ExerciseOptions.RealTime]
// is set, the section may block only in virtual time, for example on [time.After] or channels. It must
// not use the network or other processes, or wait while holding a mutex, because virtual time would
// stop (see package testing/synctest). A run that stalls on real I/O ends the test binary with a failure.
//
// A section must return when its context is done. If one is still running long after the exercise
// ends, the test panics or, in real time, fails after 30 s. A section must also report failure by
// returning an error, not by calling t.Fatal. Exercise must not be called inside a synctest bubble.
//
// The run is inconclusive unless some write had a stale token, so an effect must return an error if its
// store rejects the token. For a slow section in real time, raise the TTL and the Duration. A failing
// run prints its seed. To repeat its faults, set [Options.Seed] and run the test with -count 20.
func Exercise(t *testing.T, opts ExerciseOptions, section Section) {
	t.Helper()
	if report := Examine(t, opts, section); !report.OK() {
		t.Error(report)
	}
}

// Examine is like Exercise, but returns the report instead of failing the test for its findings. It
// fails the test only if the exercise could not be run.
func Examine(t *testing.T, opts ExerciseOptions, section Section) (report ExerciseReport) {
	t.Helper()
	opts, err := opts.withDefaults()
	if err != nil {
		t.Fatal(err)
	}
	if err := checkFaults(opts.Faults, nil); err != nil {
		t.Fatal(err)
	}
	e := &exercise{opts: opts, section: section}
	if opts.RealTime {
		return e.run(t)
	}
	bubble.RunWithoutIO(t, func(t *testing.T) { report = e.run(t) })
	return report
}

type exercise struct {
	opts    ExerciseOptions
	section Section
	c       *Cluster
	checker *checker

	sections    context.Context // canceled to stop sections that do not return on their own
	endSections context.CancelFunc
	effectLock  chan struct{} // serializes effects; unlike a mutex, it does not stop virtual time
	sentStale   atomic.Bool   // an effect ran with a stale token and was not interrupted by its context
}

func (e *exercise) run(t *testing.T) ExerciseReport {
	e.c = New(t, e.opts.Options)
	defer e.c.close()
	e.c.Leader()
	e.checker = &checker{timeline: timeline{elapsed: e.c.Elapsed}, terms: e.opts.Terms}
	e.effectLock = make(chan struct{}, 1)
	work, stopWork := context.WithCancel(context.Background())
	defer stopWork()
	e.sections, e.endSections = context.WithCancel(context.Background())
	defer e.endSections()
	var workers, faults sync.WaitGroup
	for i := range e.opts.Workers {
		w := &sectionWorker{exercise: e, name: fmt.Sprintf("worker %d", i+1), client: e.c.Client(),
			chance: rand.New(rand.NewPCG(e.opts.Seed, 7+uint64(i)))}
		workers.Go(func() { w.run(work) })
	}
	nemesis := newNemesis(e.c, e.opts.Faults, e.opts.Seed, e.checker.fault)
	schedule := DrawSchedule(e.opts.Seed, e.opts.Duration, e.opts.Gap, e.opts.Faults)
	faults.Go(func() { nemesis.run(schedule, work.Done()) })
	if e.opts.RevokeEvery > 0 {
		admin := e.c.Client()
		faults.Go(func() { e.revokeHolders(work, admin) })
	}
	<-time.After(e.opts.Duration)
	stopWork()
	faults.Wait()
	e.finish(&workers)
	return e.checker.conclude(nemesis, e.checkConclusive)
}

// revokeHolders revokes the oldest holder at random times, until ctx is done.
func (e *exercise) revokeHolders(ctx context.Context, admin *Client) {
	chance := rand.New(rand.NewPCG(e.opts.Seed, 6))
	for wakeup.Sleep(ctx, time.Duration(chance.ExpFloat64()*float64(e.opts.RevokeEvery))) {
		if info, err := admin.revokeOldest(ctx, e.opts.Name, 0); err == nil { // fails if there is no holder or no leader
			e.checker.fault(fmt.Sprintf("token %d is revoked", info.Token))
		}
	}
}

// finish waits for the running sections to return, and cancels them if they take too long.
func (e *exercise) finish(workers *sync.WaitGroup) {
	finished := make(chan struct{})
	go func() { // exits when the workers do; otherwise the test fails
		workers.Wait()
		close(finished)
	}()
	grace := 3 * e.opts.TTL
	limit := patience
	if e.opts.RealTime {
		grace = time.Second
		limit = 30 * time.Second
	}
	defer time.AfterFunc(grace, e.endSections).Stop()
	for range (grace + limit) / time.Second { // in steps, so that a pause of the process counts only once
		select {
		case <-finished:
			return
		case <-time.After(time.Second):
		}
	}
	err := fmt.Errorf("testcluster: a section has not returned %v after its context was canceled: it must return when its context is done", limit)
	if !e.opts.RealTime { // a bubble cannot end before its goroutines do
		panic(err.Error() + ". Its goroutine is in the stack dump below")
	}
	e.checker.trouble(err)
}

// checkConclusive returns the reasons why an exercise that found no mistake is inconclusive.
func (e *exercise) checkConclusive(r ExerciseReport) (trouble []error) {
	if r.Sections < minSections || r.Accepted < minSections {
		trouble = append(trouble, fmt.Errorf("inconclusive exercise: %d sections ran and %d effects were accepted, want at least %d of each: "+
			"increase Duration, and do the work in Held.Do", r.Sections, r.Accepted, minSections))
	}
	if r.Stalls == 0 || r.Lost == 0 {
		trouble = append(trouble, fmt.Errorf("inconclusive exercise: %d holders were paused and %d locks were lost during work, "+
			"want at least 1 of each: increase Duration, or call Held.Do more often", r.Stalls, r.Lost))
	} else if e.opts.RealTime && !e.sentStale.Load() {
		trouble = append(trouble, errors.New("inconclusive exercise: no effect ran with a stale token, so fencing was not tested: "+
			"increase Duration, or set TTL to more than a section takes"))
	}
	return trouble
}

// sectionWorker runs the section repeatedly.
type sectionWorker struct {
	*exercise
	name   string
	client *Client

	mu     sync.Mutex
	chance *rand.Rand
}

// draw returns a random number in [0, n).
func (w *sectionWorker) draw(n int64) int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.chance.Int64N(n)
}

func (w *sectionWorker) run(work context.Context) {
	for wakeup.Sleep(work, time.Duration(w.draw(int64(w.opts.TTL/2)))) {
		w.runOnce()
	}
}

func (w *sectionWorker) runOnce() {
	ctx, cancel := context.WithCancel(w.sections)
	defer cancel()
	t := w.opts.Terms
	lock, err := w.client.Lock(ctx, w.opts.Name, client.LockOptions{Owner: w.name, TTL: w.opts.TTL, Wait: time.Minute,
		Permits: t.Permits, Weight: t.Weight, Shared: t.Shared, AtLeast: t.AtLeast, AtMost: t.AtMost, Also: slices.Collect(t.Also.All())})
	if err != nil {
		return // for example, no leader was elected in time
	}
	held := &Held{worker: w, lock: lock, ctx: lock.Context(), realTimeState: new(realTimeState)}
	if w.opts.RealTime {
		held.detachContext()
	}
	held.run = w.checker.begin(w.name, lock.Info(), lock.Context())
	err = w.checker.guard("the section of "+w.name, func() error { return w.section(held.ctx, held) })
	w.checker.end(held.run, err)
	ctx, cancelUnlock := context.WithTimeout(context.WithoutCancel(ctx), w.opts.TTL)
	defer cancelUnlock()
	_ = lock.Unlock(ctx) // fails if the lock was lost
}

// Held is the lock under which a section runs.
type Held struct {
	worker *sectionWorker
	lock   *client.Lock
	run    *sectionRun
	ctx    context.Context // passed to the section

	*realTimeState // a pointer, so that Held stays comparable
}

// realTimeState holds the fields of a Held that only real time uses.
type realTimeState struct {
	cancel    context.CancelCauseFunc // cancels ctx
	paused    atomic.Int32            // number of pauses that delay the cancellation of ctx
	firstLate sync.Map                // by goroutine ID, the time of the first Do after ctx was canceled
}

// Name returns the semaphore's name.
func (h *Held) Name() string { return h.lock.Name() }

// Token returns the fencing token for the resource to check. If the semaphore can have several
// holders, use Fence instead.
func (h *Held) Token() uint64 { return h.lock.Token() }

// Fence returns this lock's token and those of its concurrent holders, for the resource to check.
// See [fence.Admit].
func (h *Held) Fence() string { return h.lock.Fence() }

// Slots returns the lock's slot numbers, which no other holder has.
func (h *Held) Slots() []int { return h.lock.Slots() }

// Do runs an effect on the protected resource, such as a write, a payment or an email. what names
// the effect in reports. If effect returns an error, for example because a store rejected an old
// token, it counts as not done and Do returns the error.
//
// Do may pause the holder just before the effect, to simulate garbage collection, a suspended
// machine or a slow network. A lock alone cannot protect the time between a check and the effect.
// Do may be called from several goroutines of the section. Effects run one at a time, so they need
// no mutex, and one must not wait for another: keep a database transaction within one effect.
func (h *Held) Do(what string, effect func() error) error {
	w := h.worker
	before := w.checker.beforeEffect(h.run)
	if w.opts.RealTime && before.lost && !h.ignoresCancellation() {
		before = conditions{}
	}
	if w.draw(int64(w.opts.StallEvery)) == 0 {
		length := time.Duration(w.draw(int64(3 * w.opts.TTL)))
		if w.opts.RealTime {
			length = (length + 3*w.opts.TTL) / 2 // there are few pauses, so each must outlast the lock
			defer h.delayCancellation(length + 3*w.opts.TTL)()
		}
		h.stall(length)
	}
	w.effectLock <- struct{}{}
	defer func() { <-w.effectLock }()
	err := effect()
	if stale := w.checker.effect(h.run, what, before, err); stale && h.ctx.Err() == nil {
		w.sentStale.Store(true)
	}
	return err
}

// stall pauses the worker's machine for length, or until the exercise cancels its sections.
func (h *Held) stall(length time.Duration) {
	w := h.worker
	detail := fmt.Sprintf("in the middle of its work for %v", length.Round(time.Millisecond))
	resume := w.checker.pause(&h.run.actor, &w.client.gate, detail)
	defer resume()
	if !wakeup.Sleep(w.sections, length) {
		<-time.After(spinDelay)
	}
}
