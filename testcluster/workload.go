package testcluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/testcluster/history"
	"github.com/semanode/sema/transport"
)

// Workload configures what clients do while faults are injected. The zero value is ready to use.
type Workload struct {
	// Clients is the number of clients, each on its own machine. The default is 4. Each node also runs
	// one in-process worker.
	Clients int
	// Workers is the number of workers per client. Each makes one call at a time. The default is 2.
	Workers int
	// HTTPWorkers is the number of additional workers per client machine that use the HTTP API, through
	// a proxy that repeats some of their requests. The default is none.
	HTTPWorkers int
	// Semaphores is the number of semaphores that the workers compete for. The default is 4.
	Semaphores int
	// Think is a worker's average pause between cycles. The default is 3 s.
	Think time.Duration
	// Timeout is the shortest TTL. Other locks use up to four times as much. The default is 3 s.
	Timeout time.Duration
	// Exclusive makes every acquire request an exclusive lock. Otherwise half of them do, and the rest
	// use the same names with a mix of shared locks, permit limits, weights and minimum hold times.
	Exclusive bool
	// Extreme uses the longest valid names and owners, with awkward characters, and the largest permit
	// limits and weights. The state is then too large for one message, and workers also watch it.
	Extreme bool
	// Locks, if not zero, adds a client that holds this many locks at once for the whole run.
	Locks int
	// LockTimeout is the TTL of those locks. The default is 30 s.
	LockTimeout time.Duration
	// Idle replaces all other clients with one that abandons a lock on each semaphore, with a TTL or
	// minimum hold time of Timeout. It makes no calls for that long, acquires the locks again, and
	// repeats. The "serves" check is skipped, because its probes would write to the log.
	Idle bool
}

// namePrefix is the prefix of the lock names that workers use.
const namePrefix = "s"

// name returns the name of the ith semaphore, counting from 0.
func (w Workload) name(i int) string {
	name := fmt.Sprint(namePrefix, i+1)
	if w.Extreme {
		return padded(name, sema.MaxNameBytes)
	}
	return name
}

// terms returns the lock options from which each acquire draws one.
func (w Workload) terms() []sema.Terms {
	if w.Exclusive {
		return []sema.Terms{{}}
	}
	timeout := w.Timeout
	if w.Extreme {
		return extremeTerms(timeout)
	}
	all := []sema.Terms{{Shared: true}, {Shared: true}, {Shared: true, Weight: 2}, {Permits: 2}, {Permits: 3}, {Permits: 3, Weight: 2}, {Permits: 8, Weight: 3},
		{AtLeast: timeout}, {Permits: 3, AtLeast: 2 * timeout}, {Shared: true, AtLeast: timeout / 2}}
	return append(all, make([]sema.Terms, len(all))...)
}

func (w Workload) withDefaults() Workload {
	or := func(n *int, def int) {
		if *n == 0 {
			*n = def
		}
	}
	or(&w.Clients, 4)
	or(&w.Workers, 2)
	or(&w.Semaphores, 4)
	if w.Think == 0 {
		w.Think = 3 * time.Second
	}
	if w.Timeout == 0 {
		w.Timeout = 3 * time.Second
	}
	w.LockTimeout = cmp.Or(w.LockTimeout, sema.DefaultTimeout)
	return w
}

func (w Workload) validate() error {
	var conflict error
	if w.Idle && w.Locks > 0 {
		conflict = errors.New("testcluster: Workload.Idle cannot be combined with Workload.Locks, because renewals write to the log")
	}
	if w.Idle && w.HTTPWorkers > 0 {
		conflict = errors.Join(conflict, errors.New("testcluster: Workload.Idle cannot be combined with Workload.HTTPWorkers, because their calls write to the log"))
	}
	return errors.Join(conflict, within("Workload.HTTPWorkers", w.HTTPWorkers, 0, maxWorkers),
		within("Workload.Locks", w.Locks, 0, 1<<20), within("Workload.LockTimeout", w.LockTimeout, sema.MinTimeout, sema.MaxTimeout),
		within("Workload.Clients", w.Clients, 1, maxWorkers), within("Workload.Workers", w.Workers, 1, maxWorkers),
		within("Workload.Semaphores", w.Semaphores, 1, 1<<20), within("Workload.Think", w.Think, time.Millisecond, maxDuration),
		within("Workload.Timeout", w.Timeout, sema.MinTimeout, sema.MaxTimeout/4))
}

// worker uses locks as an application does, one call at a time, and records each call.
type worker struct {
	Workload
	id     string
	client *client.Client
	terms  []sema.Terms                // each acquire draws one
	svcs   map[sema.Terms]sema.Service // by lock options; each tracks only this worker's locks
	rec    *history.Recorder
	chance *rand.Rand
	stop   context.Context // once done, waits are canceled and no new cycle starts
	count  int
	recent []history.Op // recently granted acquires, for late renewals and releases
}

func newWorker(w Workload, id string, cl *client.Client, rec *history.Recorder, seed uint64, stop context.Context) *worker {
	return &worker{Workload: w, id: id, client: cl, terms: w.terms(), svcs: map[sema.Terms]sema.Service{}, rec: rec, stop: stop,
		chance: rand.New(rand.NewPCG(seed, 6))}
}

// service returns the service that acquires with the given options.
func (w *worker) service(t sema.Terms) sema.Service {
	if w.svcs[t] == nil {
		w.svcs[t] = w.client.WithTerms(t)
	}
	return w.svcs[t]
}

// run works until w.stop is done or stopped returns true.
func (w *worker) run(stopped func() bool) {
	for w.pause(w.Think) && !stopped() {
		w.cycle()
	}
}

// pause sleeps for a random time with the given mean, and reports whether to continue.
func (w *worker) pause(mean time.Duration) bool {
	select {
	case <-time.After(time.Duration(w.chance.ExpFloat64() * float64(mean))):
		return w.stop.Err() == nil
	case <-w.stop.Done():
		return false
	}
}

// cycle performs one randomly chosen operation.
func (w *worker) cycle() {
	name := w.name(w.chance.IntN(w.Semaphores))
	timeout := w.Timeout + time.Duration(w.chance.Int64N(int64(3*w.Timeout)))
	switch p := w.chance.IntN(100); {
	case p < 25:
		w.poll(name, timeout)
	case p < 45:
		w.wait(name, timeout)
	case p < 70:
		w.lock(name, timeout)
	case p < 79:
		w.get(name)
	case p < 82:
		w.list()
	case p < 85 && w.Extreme:
		w.watch()
	case p < 88:
		w.stale(name)
	case p < 98:
		w.late()
	default:
		w.force(name)
	}
}

// begin records the start of a call, and returns a context with a random timeout for it.
func (w *worker) begin(op history.Op) (context.Context, context.CancelFunc, *history.Call) {
	op.Client, op.Patience = w.id, 2*time.Second+time.Duration(w.chance.Int64N(int64(10*time.Second)))
	ctx, cancel := context.WithTimeout(context.Background(), op.Patience)
	return ctx, cancel, w.rec.Begin(op)
}

// end records the result of a call.
func end(call *history.Call, info sema.Info, err error) history.Outcome {
	outcome, _ := history.Classify(err)
	call.End(outcome, info, err)
	return outcome
}

// newAcquire returns an acquire with a unique owner and random lock options.
func (w *worker) newAcquire(kind history.Kind, name string, timeout time.Duration) history.Op {
	w.count++
	owner := fmt.Sprintf("%s-%d", w.id, w.count)
	if w.Extreme {
		owner = padded(owner, sema.MaxOwnerBytes)
	}
	return history.Op{Kind: kind, Name: name, Owner: owner, Timeout: timeout, Terms: w.terms[w.chance.IntN(len(w.terms))]}
}

func (w *worker) poll(name string, timeout time.Duration) {
	op := w.newAcquire(history.Acquire, name, timeout)
	ctx, cancel, call := w.begin(op)
	defer cancel()
	info, err := w.service(op.Terms).Acquire(ctx, name, op.Owner, timeout)
	w.afterAcquire(op, info, end(call, info, err))
}

func (w *worker) wait(name string, timeout time.Duration) {
	op := w.newAcquire(history.Wait, name, timeout)
	ctx, cancel, call := w.begin(op)
	defer cancel()
	defer context.AfterFunc(w.stop, cancel)()
	info, err := w.service(op.Terms).(sema.Waiter).AcquireWait(ctx, name, op.Owner, timeout, func(p sema.Place) { call.Placed(p.Position) })
	w.afterAcquire(op, info, end(call, info, err))
}

// afterAcquire holds a granted lock for a while. It may renew it, and usually releases it. After an
// unknown outcome, it usually releases the lock in case it was granted.
func (w *worker) afterAcquire(op history.Op, info sema.Info, outcome history.Outcome) {
	switch {
	case outcome == history.Unknown && w.chance.IntN(3) > 0:
		w.release(op, 0)
		return
	case outcome != history.OK || info.Status != sema.Acquired:
		return
	}
	op.Token = info.Token
	w.remember(op)
	for w.chance.IntN(3) > 0 && w.pause(op.Timeout/2) {
		if w.touch(op) == history.Failed {
			return
		}
	}
	if w.pause(op.Timeout/3) && w.chance.IntN(10) > 0 {
		w.release(op, op.Token)
	}
}

func (w *worker) remember(op history.Op) {
	if w.recent = append(w.recent, op); len(w.recent) > 4 {
		w.recent = w.recent[1:]
	}
}

func (w *worker) touch(op history.Op) history.Outcome {
	ctx, cancel, call := w.begin(history.Op{Kind: history.Touch, Name: op.Name, Token: op.Token})
	defer cancel()
	info, err := w.service(op.Terms).Touch(ctx, op.Name)
	return end(call, info, err)
}

func (w *worker) release(acquired history.Op, token uint64) {
	ctx, cancel, call := w.begin(history.Op{Kind: history.Release, Name: acquired.Name, Token: token})
	defer cancel()
	end(call, sema.Info{}, w.service(acquired.Terms).Release(ctx, acquired.Name))
}

// lock acquires a lock handle and keeps it until it is lost or a random time has passed.
func (w *worker) lock(name string, timeout time.Duration) {
	op := w.newAcquire(history.Wait, name, timeout)
	ctx, cancel, call := w.begin(op)
	defer cancel()
	ctx, release := context.WithCancel(context.WithoutCancel(ctx)) // the handle must outlive the call's timeout
	defer release()
	defer context.AfterFunc(w.stop, release)()
	opts := client.LockOptions{Owner: op.Owner, Timeout: timeout, Permits: op.Terms.Permits, Weight: op.Terms.Weight, Shared: op.Terms.Shared, AtLeast: op.Terms.AtLeast,
		Wait: 15 * time.Second, WindDown: time.Duration(w.chance.IntN(2)) * timeout / 5,
		Notify: func(p sema.Place) { call.Placed(p.Position) }}
	acquire := w.client.Lock
	if w.chance.IntN(4) == 0 {
		acquire, opts.Wait, opts.Notify = w.client.TryLock, 0, nil
	}
	lock, err := acquire(ctx, name, opts)
	if err != nil {
		end(call, sema.Info{}, err)
		return
	}
	info := lock.Info()
	end(call, info, nil)
	op.Token = lock.Token()
	w.remember(op)
	held := w.rec.Hold(history.Hold{Op: call.ID(), Client: w.id, Name: name, Owner: op.Owner, Token: op.Token, WindDown: opts.WindDown})
	select {
	case <-lock.Context().Done():
	case <-time.After(time.Duration(w.chance.ExpFloat64() * float64(timeout))):
	}
	held.End(lock.Context().Err() != nil && w.stop.Err() == nil, w.rec.At(lock.Deadline()))
	ctx, cancelUnlock, call := w.begin(history.Op{Kind: history.Release, Name: name, Token: op.Token})
	defer cancelUnlock()
	unlock(ctx, call, lock)
}

// unlock releases a lock handle and records the result.
func unlock(ctx context.Context, call *history.Call, lock *client.Lock) {
	lapsed := lock.Context().Err() != nil
	err := lock.Unlock(ctx)
	if errors.Is(err, sema.ErrLost) && (lapsed || !time.Now().Before(lock.Deadline())) {
		call.End(history.Unknown, sema.Info{}, err) // an earlier try of this call may have released the lock
		return
	}
	end(call, sema.Info{}, err)
}

func (w *worker) get(name string) {
	ctx, cancel, call := w.begin(history.Op{Kind: history.Get, Name: name})
	defer cancel()
	info, err := w.client.Get(ctx, name)
	end(call, info, err)
}

// list reads all semaphores, page by page.
func (w *worker) list() {
	w.readAll(history.Get, func(ctx context.Context) (infos []sema.Info, _ error) {
		heavy := 0
		for req, more := (transport.ListRequest{Prefix: namePrefix}), true; more; more = req.After != "" {
			page, err := w.client.List(ctx, req)
			if err != nil {
				return nil, err
			}
			for _, info := range page.Infos {
				if strings.HasPrefix(info.Name, heavyPrefix) {
					heavy++
				}
			}
			infos, req.After = append(infos, page.Infos...), page.Next
		}
		if w.Extreme && heavy != heavyLocks {
			return nil, fmt.Errorf("the list has %d heavy locks, want %d", heavy, heavyLocks)
		}
		return infos, nil
	})
}

// readAll calls read, and records its result as one call for each semaphore.
func (w *worker) readAll(kind history.Kind, read func(context.Context) ([]sema.Info, error)) {
	const timeout = 10 * time.Second
	calls := map[string]*history.Call{}
	for i := range w.Semaphores {
		name := w.name(i)
		calls[name] = w.rec.Begin(history.Op{Client: w.id, Kind: kind, Name: name, Patience: timeout})
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	infos, err := read(ctx)
	for _, info := range infos {
		if call := calls[info.Name]; call != nil {
			end(call, info, nil)
			delete(calls, info.Name)
		}
	}
	for _, call := range calls {
		if err == nil {
			end(call, sema.Info{}, sema.ErrNotFound)
		} else {
			end(call, sema.Info{}, err)
		}
	}
}

func (w *worker) stale(name string) {
	ctx, cancel, call := w.begin(history.Op{Kind: history.Stale, Name: name})
	defer cancel()
	info, err := w.client.GetStale(ctx, name)
	end(call, info, err)
}

// late renews or releases an earlier lock, which may have ended long ago.
func (w *worker) late() {
	if len(w.recent) == 0 {
		return
	}
	op := w.recent[w.chance.IntN(len(w.recent))]
	kind := history.Touch
	if w.chance.IntN(2) == 0 {
		kind = history.Release
	}
	ctx, cancel, call := w.begin(history.Op{Kind: kind, Name: op.Name, Token: op.Token})
	defer cancel()
	if kind == history.Touch {
		info, err := w.client.TouchToken(ctx, op.Name, op.Token)
		end(call, info, err)
		return
	}
	_, err := w.client.ReleaseToken(ctx, op.Name, op.Token)
	end(call, sema.Info{}, err)
}

// force force-releases the current holder's lock, as an administrator would.
func (w *worker) force(name string) {
	ctx, cancel, call := w.begin(history.Op{Kind: history.Get, Name: name})
	defer cancel()
	info, err := w.client.Get(ctx, name)
	if end(call, info, err) != history.OK {
		return
	}
	ctx, cancelForce, call := w.begin(history.Op{Kind: history.Force, Name: name, Token: info.Token})
	defer cancelForce()
	info, err = w.client.ForceRelease(ctx, name, info.Token)
	if info.Owner == "" { // a retry found the lock already released, and so has no details
		info = sema.Info{}
	}
	end(call, info, err)
}

// addBallast acquires the given number of large locks, which outlast any run.
func (c *Cluster) addBallast(holds int) error {
	if holds == 0 {
		return nil
	}
	operator, err := c.operator()
	if err != nil {
		return err
	}
	const concurrency = 64 // concurrent acquires share log entries
	errs := make([]error, concurrency)
	var loading sync.WaitGroup
	for first := range concurrency {
		loading.Go(func() {
			for i := first; i < holds && errs[first] == nil; i += concurrency {
				ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
				_, errs[first] = operator.Acquire(ctx, fmt.Sprintf("ballast%0400d", i), strings.Repeat("o", 200), sema.MaxTimeout)
				cancel()
			}
		})
	}
	loading.Wait()
	return errors.Join(errs...)
}
