package servecmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/cmd/semanode/internal/localcluster"
	"github.com/semanode/sema/cmd/semanode/internal/settings"
	"github.com/semanode/sema/internal/lib/network/loopback"
	"github.com/semanode/sema/internal/lib/system/osfile"
)

func NewDemo() *cobra.Command {
	var d demo
	cmd := &cobra.Command{
		Use:        "demo",
		Short:      "Demonstrate a leader failover under load",
		SuggestFor: strings.Fields("example tour"),
		Long: `Demo starts a cluster in this process and runs workers that compete for one
lock. Each worker increments a counter in its critical section, so any overlap
would lose an update. Halfway through, demo kills the leader.

Demo passes only if the remaining nodes then grant the lock. On a slow machine,
it waits for that grant for up to 30s longer than --duration.

At the end, demo reports what the workers observed: how many critical sections
ran, whether any overlapped, whether the fencing tokens increased, and the
longest pause. It exits with 1 if a check fails.

With --permits 3, three workers run concurrently, each in its own slot, and the
checks apply to each slot.`,
		Example: `  semanode demo
  semanode demo --nodes 5 --workers 20 --duration 30s
  semanode demo --permits 3`,
		Args: cobra.NoArgs,
	}
	cmd.Flags().DurationVar(&d.duration, "duration", 8*time.Second, "how long to run, 1s or more")
	cmd.Flags().IntVar(&d.workers, "workers", 5, "number of workers, 1 to 100")
	cmd.Flags().IntVar(&d.nodes, "nodes", 3, "number of nodes, 3 to 9")
	cmd.Flags().IntVar(&d.permits, "permits", 1, "allow `N` concurrent holders, 1 to 100")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		switch {
		case d.duration < time.Second:
			return settings.Invalid("duration", d.duration, "1s or more")
		case d.workers < 1 || d.workers > 100:
			return settings.Invalid("workers", d.workers, "1 to 100")
		case d.nodes < 3 || d.nodes > localcluster.MaxNodes:
			return settings.Invalid("nodes", d.nodes, "3 to %d", localcluster.MaxNodes)
		case d.permits < 1 || d.permits > 100:
			return settings.Invalid("permits", d.permits, "1 to 100")
		}
		d.out = cmd.OutOrStdout()
		return d.run(cmd.Context())
	}
	return cmd
}

// Critical sections are short and retries frequent, so that a violation of mutual exclusion would show
// quickly.
const (
	demoName   = "demo"
	demoTTL    = 10 * time.Second
	demoSleep  = 5 * time.Millisecond
	maxSection = 10 * time.Millisecond
)

const (
	// demoOvertime is how long the demo waits for the failover after its duration has passed. It exceeds
	// demoTTL, because the next grant may have to wait for a lock to expire.
	demoOvertime = 30 * time.Second
	// demoAfterFailover is the least time that the workers run after the failover, so that the checks also
	// cover handoffs under the new leader.
	demoAfterFailover = 500 * time.Millisecond
)

type demo struct {
	duration       time.Duration
	workers, nodes int
	permits        int
	out            io.Writer

	local *localcluster.Cluster
	check *demoCheck
}

// run runs the demo. It returns an error if a check fails or ctx is canceled first.
func (d *demo) run(ctx context.Context) (err error) {
	dir, err := os.MkdirTemp("", "semanode-demo-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, osfile.RemoveAll(dir)) }()
	peers, err := localcluster.Peers(dir, d.nodes, loopback.Reserve)
	if err != nil {
		return err
	}
	start := time.Now()
	if d.local, err = localcluster.Open(ctx, localcluster.Config{Dir: dir, Peers: peers, Port: localcluster.FirstPort}); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, d.local.Close()) }()
	if err := d.awaitResponse(ctx); err != nil {
		return err
	}
	d.check = newDemoCheck(d.permits)
	d.printf("%d nodes started, %s; first response after %v", d.nodes, d.leading(), roundDuration(time.Since(start)))
	limit := ""
	if d.permits > 1 {
		limit = fmt.Sprintf(", which has %d permits", d.permits)
	}
	d.printf("%d workers compete for the lock %q%s", d.workers, demoName, limit)
	errs := d.compete(ctx)
	interruption := context.Cause(ctx)
	return errors.Join(errs, d.check.summary(d.out, interruption != nil), interruption)
}

// awaitResponse waits until the cluster serves a request.
func (d *demo) awaitResponse(ctx context.Context) error {
	c, err := client.New(client.Config{Endpoints: d.local.Addrs})
	if err != nil {
		return err
	}
	defer c.Close()
	if _, err := c.Get(ctx, demoName); !errors.Is(err, sema.ErrNotFound) {
		return err
	}
	return nil
}

// compete runs the workers until the demo is over, and prints the progress.
func (d *demo) compete(ctx context.Context) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	errs := make([]error, d.workers)
	var workers sync.WaitGroup
	for i := range d.workers {
		workers.Go(func() { errs[i] = d.work(ctx, fmt.Sprintf("worker %d", i+1)) })
	}
	d.narrate(ctx, d.killLeader)
	stop()
	workers.Wait()
	return errors.Join(errs...)
}

// work runs critical sections, with a client of its own, until ctx is done.
func (d *demo) work(ctx context.Context, owner string) error {
	c, err := client.New(client.Config{Endpoints: d.local.Addrs})
	if err != nil {
		return err
	}
	defer c.Close()
	for ctx.Err() == nil {
		err := d.runSection(ctx, c, owner)
		if err != nil && ctx.Err() == nil {
			return fmt.Errorf("%s: %w", owner, err)
		}
	}
	return nil
}

// runSection acquires the lock, runs one critical section and releases the lock.
func (d *demo) runSection(ctx context.Context, svc sema.Service, owner string) error {
	// A grant from the old leader can arrive after its death. Only a request that starts after the death is
	// certain to be granted by a new leader.
	afterKill := d.check.leaderIsDead()
	section := func(ctx context.Context, hold sema.Info) (struct{}, error) {
		return struct{}{}, d.section(ctx, hold, afterKill)
	}
	opts := sema.IsolateOptions{TTL: demoTTL, SleepBetweenAttempts: demoSleep, Permits: d.permits}
	_, err := sema.Isolate(ctx, svc, demoName, owner, section, opts)
	return err
}

// section is the critical section: it reads its slot's counter, sleeps, and writes the counter back
// incremented. d.check detects any overlap within a slot. afterKill is true if the worker requested the
// lock after the leader's death.
func (d *demo) section(ctx context.Context, hold sema.Info, afterKill bool) error {
	slot := hold.Slots()[0]
	counter := d.check.enter(slot, hold.Token)
	seen := counter.Load()
	select {
	case <-time.After(rand.N(maxSection)):
		counter.Store(seen + 1)
		d.check.leave(slot, true)
		if afterKill {
			d.check.completedAfterKill()
		}
		return nil
	case <-ctx.Done():
		d.check.leave(slot, false)
		return context.Cause(ctx)
	}
}

// narrate prints the progress and, from halfway through, calls killLeader until it succeeds. It returns
// when both d.duration and the failover are over, when the overtime is used up, or when ctx is done.
func (d *demo) narrate(ctx context.Context, killLeader func() bool) {
	plannedEnd := time.Now().Add(d.duration)
	second := time.Tick(time.Second)
	half := time.After(d.duration / 2)
	end := time.After(time.Until(plannedEnd.Add(demoOvertime)))
	failedOver := d.check.failedOver
	for {
		select {
		case <-ctx.Done():
			return
		case <-end:
			return
		case <-second:
			d.printf("%d critical sections so far, %s", d.check.sections(), d.leading())
		case <-half:
			underLoad := d.check.sections() > 0
			if underLoad && killLeader() {
				d.check.leaderDied()
			} else {
				half = time.After(10 * time.Millisecond)
			}
		case <-failedOver:
			failedOver = nil
			end = time.After(max(time.Until(plannedEnd), demoAfterFailover))
		}
	}
}

// killLeader kills the leader and waits until it has stopped. It returns false if there is no leader.
func (d *demo) killLeader() bool {
	leader := d.local.Leader()
	if leader == nil {
		return false
	}
	d.printf("killing the leader %s without a leadership transfer", leader.ID())
	leader.Kill()
	return true
}

func (d *demo) leading() string {
	if leader := d.local.Leader(); leader != nil {
		return leader.ID() + " is the leader"
	}
	return "no leader"
}

func (d *demo) printf(format string, args ...any) {
	fmt.Fprintf(d.out, "%5.1fs  %s\n", time.Since(d.check.began).Seconds(), fmt.Sprintf(format, args...))
}

// roundDuration rounds d to about three significant digits.
func roundDuration(d time.Duration) time.Duration {
	if d > time.Second {
		return d.Round(10 * time.Millisecond)
	}
	return d.Round(time.Millisecond)
}
