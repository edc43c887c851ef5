//go:build linux

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/bench/internal/host"
	"github.com/semanode/sema/bench/internal/proc"
	"github.com/semanode/sema/bench/internal/stat"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/testkit/load"
)

const (
	// renewInterval is the longest time between two renewals of a lock: a third of its TTL.
	renewInterval = 30 * time.Second
	// renewingClients is the number of clients that share the locks. A client renews all of its locks
	// together, so more clients spread the renewals over time.
	renewingClients = 30
	// probeRate is the number of cycles per second that measure the latency of other clients.
	probeRate = 100
	// probeRounds is the number of latency measurements. The median of the rounds excludes a single
	// stall of the machine, and their range shows it.
	probeRounds = 3
	// leaseSamples is the number of locks whose leases are sampled.
	leaseSamples = 200
)

// renewFromOneClient measures one client that renews many locks.
func (b *bench) renewFromOneClient(ctx context.Context) error {
	return b.measureRenewals(ctx, renewalLoad{
		title: fmt.Sprintf("Renewing %s locks from one client", count(b.handles)), locks: b.handles, clients: 1,
		timeout: sema.DefaultTimeout,
	})
}

// renewAll measures renewing every lock of the largest cluster every 30 s.
func (b *bench) renewAll(ctx context.Context) error {
	return b.measureRenewals(ctx, renewalLoad{
		title: fmt.Sprintf("Renewing %s locks every %v", count(b.holds), renewInterval), locks: b.holds,
		clients: renewingClients, timeout: 3 * renewInterval,
	})
}

// renewalLoad describes a set of locks and the clients that renew them.
type renewalLoad struct {
	title          string
	locks, clients int
	timeout        time.Duration
}

func (b *bench) measureRenewals(ctx context.Context, k renewalLoad) (err error) {
	f, err := b.start(ctx, k.locks)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.stop()) }()
	host.Settle()
	baseline, err := probe(ctx, f, b.window/(3*probeRounds))
	if err != nil {
		return err
	}
	before := heapInUse()
	var clients []*client.Client
	defer func() {
		for _, c := range clients {
			err = errors.Join(err, c.Close())
		}
	}()
	for range k.clients {
		c, err := client.New(client.Config{Endpoints: f.Endpoints()})
		if err != nil {
			return err
		}
		clients = append(clients, c)
	}
	began := time.Now()
	held := make([]*client.Lock, k.locks)
	err = each(ctx, k.locks, func(i int) (err error) { // each client gets a consecutive range of locks
		c := clients[i*k.clients/k.locks]
		held[i], err = c.TryLock(context.WithoutCancel(ctx), lockName(i), client.LockOptions{Owner: "size", Timeout: k.timeout})
		return err
	})
	if err != nil {
		return err
	}
	filled := time.Since(began)
	b.logf("%s locks in %s", count(k.locks), seconds(filled))
	handle := float64(heapInUse()-before) / float64(k.locks)
	host.Settle() // the writes of the acquires must not delay the syncs that follow
	began = time.Now()
	leastLeft := sampleLeases(held)
	defer leastLeft()
	use, err := b.use(ctx, f)
	if err != nil {
		return err
	}
	loaded, err := probe(ctx, f, b.window/probeRounds)
	if err != nil {
		return err
	}
	lost := countLost(held)
	soonest := leastLeft()
	watched := time.Since(began)
	t := b.table(k.title, "", "")
	t.add("acquired", fmt.Sprintf("%s/s, total %s", count(int(float64(k.locks)/filled.Seconds())), seconds(filled)))
	t.add("locks lost in "+seconds(watched), count(lost))
	t.add("least time left of a TTL of "+k.timeout.String(), seconds(soonest))
	t.add("log entries", fmt.Sprintf("%s per second", count(int(float64(use.entries)/use.wall.Seconds()))))
	cores := func(d time.Duration) string { return stat.Figure(d.Seconds() / use.wall.Seconds()) }
	all := use.nodes.leader + use.nodes.follower + use.client
	t.add("cores used: leader, both followers, client", cores(use.nodes.leader)+", "+cores(use.nodes.follower)+", "+cores(use.client))
	t.add(fmt.Sprintf("total cores used, share of %d cores", runtime.NumCPU()),
		fmt.Sprintf("%s, %s %%", cores(all), stat.Figure(100*all.Seconds()/use.wall.Seconds()/float64(runtime.NumCPU()))))
	t.add("RSS: leader, follower, client", megabytes(use.memory.leader)+", "+megabytes(use.memory.follower)+", "+megabytes(use.own))
	t.add("client heap per lock", stat.Figure(handle)+" bytes")
	t.add(fmt.Sprintf("another process, %d cycles/s: p50, p99, max", probeRate), loaded)
	t.add("the same before the locks were acquired", baseline)
	b.logf("leader %s, followers %s, client %s cores; %d lost, nearest %s; cycles %s",
		cores(use.nodes.leader), cores(use.nodes.follower), cores(use.client), lost, seconds(soonest), loaded)
	runtime.KeepAlive(held)
	if lost > 0 {
		return fmt.Errorf("%d of %d locks were lost", lost, k.locks)
	}
	return nil
}

// use is what the cluster and this process used while the locks were kept alive.
type use struct {
	wall    time.Duration
	entries uint64
	nodes   byRole[time.Duration]
	client  time.Duration
	memory  byRole[int64]
	own     int64
}

func countLost(held []*client.Lock) (lost int) {
	for _, l := range held {
		if l.Context().Err() != nil {
			lost++
		}
	}
	return lost
}

// sampleLeases reads the deadlines of some of the locks ten times per second. The returned function
// stops that and returns the least time that any of them had left. It may be called more than once.
func sampleLeases(held []*client.Lock) (stop func() time.Duration) {
	done := make(chan struct{})
	result := make(chan time.Duration)
	go func() {
		least := sema.MaxTimeout
		for tick := time.Tick(100 * time.Millisecond); ; {
			for i := 0; i < len(held); i += 1 + len(held)/leaseSamples {
				least = min(least, time.Until(held[i].Deadline()))
			}
			select {
			case <-tick:
			case <-done:
				result <- least
				return
			}
		}
	}()
	return sync.OnceValue(func() time.Duration {
		close(done)
		return <-result
	})
}

// use measures the resources that the renewals take during one window, without any other load.
func (b *bench) use(ctx context.Context, f *fleet) (u use, err error) {
	from, err := f.LogIndex(ctx)
	if err != nil {
		return u, err
	}
	before, err := f.cpuTime(ctx)
	if err != nil {
		return u, err
	}
	own := ownCPUTime()
	began := time.Now()
	select {
	case <-time.After(b.window):
	case <-ctx.Done():
		return u, ctx.Err()
	}
	u.wall = time.Since(began)
	u.client = ownCPUTime() - own
	after, err := f.cpuTime(ctx)
	if err != nil {
		return u, err
	}
	u.nodes = byRole[time.Duration]{after.leader - before.leader, after.follower - before.follower}
	if u.nodes.leader < 0 || u.nodes.follower < 0 {
		return u, errors.New("the leader has changed")
	}
	to, err := f.LogIndex(ctx)
	if err != nil {
		return u, err
	}
	u.entries = to - from
	if u.memory, err = f.memory(ctx); err != nil {
		return u, err
	}
	u.own, err = proc.Resident(os.Getpid())
	return u, err
}

// probe measures cycles in probeRounds rounds of duration d, and returns p50, p99 and the maximum as
// a table cell. It runs "semanode bench", because in this process the cycles would also wait for the
// garbage collector and the scheduler of the client that renews.
func probe(ctx context.Context, f *fleet, d time.Duration) (string, error) {
	binary, err := os.Readlink(fmt.Sprintf("/proc/%d/exe", f.Node(0).Pid()))
	if err != nil {
		return "", err
	}
	var p50, p99, most []float64
	for range probeRounds {
		out, err := exec.CommandContext(ctx, binary, "bench", "--endpoints", strings.Join(f.Endpoints(), ","),
			"--output", "json", "--quiet", "--workers", "16", "--rate", strconv.Itoa(probeRate),
			"--warmup", min(d, time.Second/2).String(), "--duration", max(d, time.Second/2).String()).Output()
		if exit, ok := errors.AsType[*exec.ExitError](err); ok {
			err = fmt.Errorf("%w: %s", err, exit.Stderr)
		}
		var r load.Result
		if err == nil {
			err = json.Unmarshal(out, &r)
		}
		if err == nil && (r.Samples == 0 || r.Errors > 0) {
			err = fmt.Errorf("%d cycles and %d errors: %v", r.Samples, r.Errors, r.ErrorTexts)
		}
		if err != nil {
			return "", fmt.Errorf("semanode bench: %w", err)
		}
		p50 = append(p50, r.P50Ms)
		p99 = append(p99, r.P99Ms)
		most = append(most, r.MaxMs, r.UnfinishedOldestMs)
	}
	return fmt.Sprintf("%s ms, %s, %s ms", stat.Figure(stat.Of(p50).Median), stat.Of(p99).Text(" ms"), stat.Figure(slices.Max(most))), nil
}

// heapInUse returns how many bytes of the heap are in use after a garbage collection.
func heapInUse() uint64 {
	runtime.GC()
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return stats.HeapAlloc
}
