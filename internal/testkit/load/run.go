package load

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// patienceInterrupted replaces Config.Patience when the run is interrupted, because a user is then
// waiting for it to exit.
const patienceInterrupted = time.Second

type run struct {
	cfg       Config
	workers   []*worker
	holder    *worker // holds the shared semaphore; nil if the mode needs none
	recorders []*recorder
	pacer     *pacer // nil without a rate

	epoch                  time.Time     // start of the run; all times are relative to it
	loadStart, windowStart time.Duration // start of the load and of the measurement window
	windowEnd              atomic.Int64  // a time.Duration; earlier if the run is ended early
	interrupted            atomic.Bool

	unitCtx context.Context // context of all units
	cancel  context.CancelCauseFunc
	stop    chan struct{} // closed when no more units should start
	failed  chan error    // receives the first error that invalidates the run
}

// Run generates the load and measures it. It calls dial sequentially for workers 0 to Workers-1. For
// [Poll] and [Mixed] it calls dial once more, with the number Workers, for the client that holds the
// polled lock.
//
// If ctx is done during the load, the Result covers the time until then and err is nil. Run finally
// releases all locks and closes all Lockers. If that fails, the Result is still valid, and err
// describes what was left behind.
func Run(ctx context.Context, cfg Config, dial func(worker int) (Locker, error)) (result Result, err error) {
	if err := cfg.Validate(); err != nil {
		return Result{}, err
	}
	r := newRun(cfg.withDefaults())
	r.unitCtx, r.cancel = context.WithCancelCause(context.WithoutCancel(ctx))
	defer r.cancel(nil)
	defer func() { err = errors.Join(err, r.close()) }()
	if err := r.open(ctx, dial); err != nil {
		return Result{}, err
	}
	defer func() { err = errors.Join(err, r.cleanUp(ctx)) }()
	if err := r.prepare(ctx); err != nil {
		return Result{}, r.explain(err)
	}
	if err := r.load(ctx); err != nil {
		return Result{}, r.explain(err)
	}
	return r.result(), nil
}

func newRun(cfg Config) *run {
	r := &run{cfg: cfg, epoch: time.Now(), stop: make(chan struct{}), failed: make(chan error, 1)}
	if cfg.Rate > 0 {
		r.pacer = &pacer{run: r, rate: cfg.Rate, due: make(chan time.Duration)}
	}
	for range min(cfg.Workers, maxRecorders) {
		r.recorders = append(r.recorders, newRecorder())
	}
	return r
}

func (r *run) now() time.Duration { return time.Since(r.epoch) }

func (r *run) windowEndsAt() time.Duration { return time.Duration(r.windowEnd.Load()) }

// fail aborts the run with an error that invalidates the measurement.
func (r *run) fail(err error) {
	select {
	case r.failed <- err:
	default:
	}
}

// explain adds the mode to an error about an unsupported operation.
func (r *run) explain(err error) error {
	if errors.Is(err, errors.ErrUnsupported) {
		return fmt.Errorf("mode %s is not supported by this service: %w", r.cfg.Mode, err)
	}
	return err
}

func (r *run) open(ctx context.Context, dial func(worker int) (Locker, error)) error {
	n := r.cfg.Workers
	if r.cfg.Mode.holdsShared() {
		n++
	}
	for i := range n {
		if err := context.Cause(ctx); err != nil {
			return err
		}
		locker, err := dial(i)
		if err != nil {
			return fmt.Errorf("worker %d: %w", i, err)
		}
		w := &worker{
			run: r, locker: locker, units: units[r.cfg.Mode], nextUnit: i % len(units[r.cfg.Mode]), rec: r.recorders[i%len(r.recorders)],
			own:    hold{name: ownName(r.cfg.Prefix, i)},
			kept:   hold{name: keptName(r.cfg.Prefix, i)},
			shared: hold{name: sharedName(r.cfg.Prefix)},
		}
		if i == r.cfg.Workers {
			r.holder = w
		} else {
			r.workers = append(r.workers, w)
		}
	}
	return nil
}

// maxConcurrent limits how many workers are set up or cleaned up concurrently. It is high enough to be
// fast without loading the service much.
const maxConcurrent = 256

// each calls do for all workers concurrently and waits. It returns the first error, with the number of
// further ones.
func (r *run) each(do func(*worker) error) error {
	workers := r.workers
	if r.holder != nil {
		workers = append(slices.Clip(workers), r.holder)
	}
	errs := make([]error, len(workers))
	var next atomic.Int64
	var all sync.WaitGroup
	for range min(len(workers), maxConcurrent) {
		all.Go(func() {
			for i := next.Add(1) - 1; i < int64(len(workers)); i = next.Add(1) - 1 {
				errs[i] = do(workers[i])
			}
		})
	}
	all.Wait()
	errs = slices.DeleteFunc(errs, func(err error) bool { return err == nil })
	switch len(errs) {
	case 0:
		return nil
	case 1:
		return errs[0]
	}
	return fmt.Errorf("%w (and %d more)", errs[0], len(errs)-1)
}

// prepare acquires the locks that are held throughout the run.
func (r *run) prepare(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, r.cfg.Patience)
	defer cancel()
	err := r.each(func(w *worker) error {
		switch {
		case w == r.holder:
			return w.holdShared(ctx)
		case r.cfg.Mode.holdsOwn():
			return w.acquire(ctx, &w.kept)
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("setup: %w", err)
	}
	return context.Cause(ctx)
}

// cleanUp releases everything, even if ctx has ended.
func (r *run) cleanUp(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), r.cfg.Patience)
	defer cancel()
	if err := r.each(func(w *worker) error { return w.cleanUp(ctx) }); err != nil {
		return fmt.Errorf("cleanup failed, locks remain until their TTL expires: %w", err)
	}
	return nil
}

func (r *run) close() error {
	if err := r.each(func(w *worker) error { return w.locker.Close() }); err != nil {
		return fmt.Errorf("close: %w", err)
	}
	return nil
}

// load runs the workers until the end of the window, and waits for their last units.
func (r *run) load(ctx context.Context) error {
	r.loadStart = r.now()
	r.windowStart = r.loadStart + r.cfg.Warmup
	r.windowEnd.Store(int64(r.windowStart + r.cfg.Duration))
	var working sync.WaitGroup
	for _, w := range r.workers {
		working.Go(w.work)
	}
	if r.pacer != nil {
		working.Go(func() {
			if err := r.pacer.pace(); err != nil {
				r.fail(err)
			}
		})
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		working.Wait()
	}()

	err := r.watch(ctx)
	close(r.stop)
	patience := r.cfg.Patience
	if ctx.Err() != nil || err != nil {
		r.interrupted.Store(true)
		patience = min(patience, patienceInterrupted)
	}
	cutOff := time.AfterFunc(patience, func() { r.cancel(errCutOff) })
	defer cutOff.Stop()
	<-ended
	select {
	case failed := <-r.failed: // an error that came after watch had returned
		err = errors.Join(err, failed)
	default:
	}
	return err
}

// errCutOff is the cause with which the context of unfinished units ends.
var errCutOff = errors.New("cut off")

// watch reports progress until the window ends or ctx is done. It returns the error that aborted the
// run, if any.
func (r *run) watch(ctx context.Context) error {
	windowOver := time.NewTimer(r.cfg.Warmup + r.cfg.Duration)
	defer windowOver.Stop()
	second := time.NewTicker(time.Second)
	defer second.Stop()
	var last Progress
	for {
		select {
		case <-windowOver.C:
			return nil
		case <-ctx.Done():
			r.windowEnd.Store(int64(min(r.now(), r.windowEndsAt())))
			return nil
		case err := <-r.failed:
			return err
		case <-second.C:
			if r.cfg.Progress != nil {
				last = r.progress(last)
				r.cfg.Progress(last)
			}
		}
	}
}

func (r *run) progress(last Progress) Progress {
	now := r.now()
	p := Progress{Elapsed: now - r.loadStart, Warmup: now < r.windowStart}
	for _, rec := range r.recorders {
		p.Cycles += rec.allFinished.Load()
		p.Errors += rec.allFailed.Load()
	}
	if r.pacer != nil {
		p.Backlog = r.pacer.overdue()
	}
	if passed := p.Elapsed - last.Elapsed; passed > 0 {
		p.PerSecond = float64(p.Cycles-last.Cycles) / passed.Seconds()
	}
	return p
}
