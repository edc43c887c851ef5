package chaoscmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/cmd/semanode/internal/child"
	"github.com/semanode/sema/cmd/semanode/internal/exit"
	"github.com/semanode/sema/cmd/semanode/internal/output"
	"github.com/semanode/sema/fsm"
)

const (
	ownIdentity = "chaos" // of this process and the check
	checkLimit  = 10 * time.Minute
	maxMisses   = 20 // how often a fault is aimed again if its target has released the lock
)

// run is one execution of the command.
type run struct {
	options
	life     context.Context // canceled by an interrupt or abort
	abort    context.CancelCauseFunc
	progress output.Notifier
	began    time.Time
	bed      testbed
	client   *client.Client
	workers  []*worker
	needed   time.Duration // to inject each fault once; 0 until a holder was seen
	section  time.Duration // the longest time for which findTarget saw a released lock held
	report   report

	mu     sync.Mutex
	grants uint64 // the highest token seen, which is the number of grants
}

// execute carries out a run and prints its report. The error has the exit code.
func execute(ctx context.Context, o options, p output.Printer, stderr io.Writer) error {
	defer exit.IgnoreBrokenPipe()() // the cleanup must run
	r := &run{options: o, progress: output.NewNotifier(stderr), began: time.Now()}
	r.life, r.abort = context.WithCancelCause(ctx)
	defer r.abort(nil)
	err := errors.Join(r.run(), r.bed.close())
	r.progress.Flush()
	if ctx.Err() != nil {
		return &exit.Error{Code: exit.Signaled + int(syscall.SIGINT), Err: exit.ErrInterrupted}
	}
	result := r.conclude(err)
	if err := r.report.print(p); err != nil {
		return &exit.Error{Code: exit.NotRun, Err: err}
	}
	return result
}

func (r *run) printf(format string, args ...any) {
	r.progress.Println(fmt.Sprintf("%6.1fs  %s", time.Since(r.began).Seconds(), fmt.Sprintf(format, args...)))
}

func (r *run) run() (err error) {
	programs := []string{r.command[0]}
	if r.check != "" && !strings.ContainsAny(r.check, " \t\n;|&<>$`'\"\\(){}*?~=") && strings.Contains(r.check, "/") {
		programs = append(programs, r.check) // a plain path, whose absence should not show only at the end
	}
	for _, program := range programs {
		if _, err := child.LookPath(program); err != nil {
			return err
		}
	}
	identities := []string{ownIdentity}
	for i := range r.options.workers {
		r.workers = append(r.workers, &worker{number: i + 1})
		identities = append(identities, r.workers[i].identity())
	}
	for _, name := range r.faults {
		r.report.Faults = append(r.report.Faults, tally{Name: name})
	}
	if err := r.bed.open(r.life, identities); err != nil {
		return fmt.Errorf("starting the cluster: %w", err)
	}
	if r.client, err = client.New(client.Config{Endpoints: r.bed.routes[ownIdentity].endpoints()}); err != nil {
		return err
	}
	defer r.client.Close()
	if !poll(r.life, time.Minute, func() bool { // locks have an identity only once the feature level is raised
		status, _ := r.client.Status(r.life)
		return status.FeatureLevel() == fsm.Level
	}) {
		return errors.New("starting the cluster: it did not become ready within a minute")
	}

	r.began = time.Now()
	r.printf("starting %d workers on a temporary cluster, seed %d", len(r.workers), r.seed)
	working, finish := context.WithCancelCause(r.life)
	var running sync.WaitGroup
	for _, w := range r.workers {
		w.route = r.bed.routes[w.identity()]
		env := child.SetEnv(environment(), r.bed.variable(w.identity()), fmt.Sprint("SEMA_WORKER=", w.number))
		running.Go(func() {
			if err := w.run(working, r.command, env); err != nil {
				r.abort(err)
			}
		})
	}
	running.Go(func() { r.monitor(working) })
	r.injectFaults()
	sleep(r.life, min(r.section, patience)) // so that the target of the last fault can make its stale write
	r.printf("stopping the workers")
	finish(errFinished)
	running.Wait()
	r.noteLosses()
	if r.life.Err() != nil || r.check == "" {
		return context.Cause(r.life)
	}
	return r.runCheck()
}

// monitor shows progress, and aborts the run if the program keeps failing before its first lock.
func (r *run) monitor(ctx context.Context) {
	for second := 1; sleep(ctx, time.Second); second++ {
		grants := r.countGrants(ctx)
		if second%10 == 0 {
			r.printf("%s so far", output.Count(int(grants), "grant"))
		}
		if grants == 0 && !slices.ContainsFunc(r.workers, func(w *worker) bool { _, _, failures := w.state(); return failures < 5 }) {
			r.abort(errors.New("every worker has failed 5 times without taking a lock: see their output"))
		}
	}
}

func (r *run) countGrants(ctx context.Context) uint64 {
	r.history(ctx, sema.HistoryQuery{Limit: 10})
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.grants
}

// injectFaults waits for the first lock, and then follows the schedule until the run's duration has passed.
func (r *run) injectFaults() {
	ctx, cancel := context.WithTimeout(r.life, cmp.Or(r.duration, defaultDuration))
	defer cancel()
	var lease sema.Info
	for held := false; !held; {
		t, found := r.findTarget(ctx)
		if !found {
			return
		}
		lease, held = r.lease(ctx, t)
	}
	r.needed = timeNeeded(r.faults, lease.Timeout)
	duration := cmp.Or(r.duration, max(defaultDuration, 2*r.needed))
	r.printf("%q has a TTL of %v; injecting faults for up to %v", lease.Name, lease.Timeout, duration)
	if duration < r.needed {
		r.printf("this run will probably be inconclusive: use --duration %v or a shorter TTL", 2*r.needed)
	}
	ctx, cancel = context.WithTimeout(r.life, duration)
	defer cancel()
	earliestEnd := time.Now().Add(r.atLeast)
	for name, delay := range schedule(r.seed, r.faults) {
		conclusive := !slices.ContainsFunc(r.report.Faults, func(t tally) bool { return !t.proven() })
		if !sleep(ctx, delay) || conclusive && time.Now().After(earliestEnd) {
			return
		}
		result, tally := missed, &r.report.Faults[slices.Index(r.faults, name)]
		for try := 0; result == missed && try < maxMisses; try++ {
			t, found := r.findTarget(ctx)
			if !found {
				return
			}
			if result = faults[name].inject(r, ctx, t); result == missed {
				tally.misses++
			}
		}
		switch {
		case ctx.Err() != nil: // the end of the run cut the fault short, so it proves nothing
		case result == effective:
			tally.Injected++
			tally.Effective++
			r.printf("%s: took effect", name)
		case result == noEffect:
			tally.Injected++
			r.printf("%s: no effect", name)
		}
	}
}

func (r *run) runCheck() error {
	r.printf("running the check")
	var out tail
	tree, err := child.StartTree([]string{"/bin/sh", "-c", r.check}, child.SetEnv(environment(), r.bed.variable(ownIdentity)), &out)
	if err != nil {
		return err
	}
	select {
	case <-tree.Exited():
	case <-r.life.Done():
	case <-time.After(checkLimit):
		err = fmt.Errorf("the check did not finish within %v", checkLimit)
	}
	r.report.Check = &checkResult{ExitCode: tree.Close(0)}
	r.report.Check.Output = out.lines()
	if code := r.report.Check.ExitCode; code == exit.NotFound || code == exit.NotExecutable {
		err = fmt.Errorf("the shell could not run the check (exit code %d)", code)
	}
	return err
}
