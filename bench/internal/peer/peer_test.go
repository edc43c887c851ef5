//go:build unix

package peer_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/semanode/sema/bench/internal/peer"
	"github.com/semanode/sema/bench/internal/workload"
	"github.com/semanode/sema/internal/testkit/load"
)

// TestMain lets the test binary act as the package's child processes.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == "peer" {
		ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
		defer stop()
		if err := peer.Serve(ctx, os.Args[2:], os.Stdout); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	var err error
	if scratch, err = os.MkdirTemp("", "sema-bench-test"); err != nil {
		panic(err)
	}
	defer os.RemoveAll(scratch)
	m.Run()
}

// scratch is shared by the tests, so that semanode is linked only once.
var scratch string

// The comparison is fair only if the other systems provide mutual exclusion. Every variant of every
// installed peer must exclude a second client, and grant it the lock after a release.
func TestEveryVariantProvidesMutualExclusion(t *testing.T) {
	if testing.Short() {
		t.Skip("starts every peer that is installed")
	}
	for _, p := range peer.All(peer.Config{Scratch: scratch, Waiters: 4}) {
		about, err := p.Find(t.Context())
		if errors.Is(err, peer.ErrAbsent) {
			t.Logf("skipping %s: %v", p.Name(), err)
			continue
		}
		if err != nil {
			t.Fatal(err)
		}
		t.Run(about.Name, func(t *testing.T) {
			plain := start(t, p, peer.Options{})
			secure := peer.Running(nil)
			if tls := (workload.Case{Mode: load.Cycle, Clients: workload.TLS}); len(p.Columns(tls)) > 0 {
				secure = start(t, p, peer.Options{TLS: true})
			}
			for _, text := range []string{
				"cycle/shared/2", "cycle/each/2", "cycle/tls/2", "cycle/http/2", "cycle/http-follower/2",
				"poll/shared/2", "poll/each/2", "handoff/shared/2", "handoff/each/2",
			} {
				c, err := workload.ParseCase(text)
				if err != nil {
					t.Fatal(err)
				}
				running := plain
				if c.Clients == workload.TLS && secure != nil {
					running = secure
				}
				for _, variant := range running.Variants(c) {
					if c.Mode == load.Cycle && c.Clients == workload.Shared && variant.Column == "etcd, Mutex" {
						continue // a Mutex excludes only other sessions, and these workers share one
					}
					t.Run(fmt.Sprintf("%v/%s/%s", c, variant.Column, variant.Note), func(t *testing.T) { checkExclusion(t, c.Mode, variant) })
				}
			}
		})
	}
}

func TestHoldersHoldTheirLocks(t *testing.T) {
	if testing.Short() {
		t.Skip("starts Sema and etcd")
	}
	for _, p := range []peer.Peer{peer.All(peer.Config{Scratch: scratch})[0], peer.TunedEtcd()} {
		t.Run(p.Name(), func(t *testing.T) {
			if _, err := p.Find(t.Context()); err != nil {
				t.Fatal(err)
			}
			cluster := start(t, p, peer.Options{Single: true}).(peer.Cluster)
			holders, err := peer.StartHolders(t.Context(), p.Name(), cluster, 3)
			if err != nil {
				t.Fatal(err)
			}
			defer holders.Stop()
			variants := cluster.Variants(workload.Case{Mode: load.Handoff, Clients: workload.Shared})
			access, err := variants[0].Open(t.Context(), 1)
			if err != nil {
				t.Fatal(err)
			}
			defer access.Close()
			for name, free := range map[string]bool{"idle/0": false, "idle/2": false, "idle/3": true} {
				if got, err := dial(t, access, 0).TryAcquire(t.Context(), name); got != free || err != nil {
					t.Errorf("TryAcquire(%q) = %v, %v, want %v", name, got, err, free)
				}
			}
		})
	}
}

// Semaphores and read locks admit concurrent holders, up to their limit.
func TestSharedLocksAdmitConcurrentHolders(t *testing.T) {
	if testing.Short() {
		t.Skip("starts the peers that are installed")
	}
	for _, p := range peer.All(peer.Config{Scratch: scratch, Waiters: 4}) {
		if name := p.Name(); name != "sema" && name != "redis" {
			continue
		}
		if _, err := p.Find(t.Context()); errors.Is(err, peer.ErrAbsent) {
			t.Logf("skipping %s: %v", p.Name(), err)
			continue
		}
		running := start(t, p, peer.Options{})
		for _, variant := range running.Variants(workload.Case{Mode: workload.Permits, Clients: workload.PerWorker}) {
			t.Run(fmt.Sprintf("%s/permits/%s", p.Name(), variant.Note), func(t *testing.T) {
				holdTogether(t, variant, []int{0, 1, 2, 3, 4, 5, 6, 7}, 8)
			})
		}
		for _, variant := range running.Variants(workload.Case{Mode: workload.Readers, Clients: workload.PerWorker}) {
			t.Run(fmt.Sprintf("%s/readers/%s", p.Name(), variant.Note), func(t *testing.T) {
				holdTogether(t, variant, []int{1, 2, 3}, workload.Writer)
				holdTogether(t, variant, []int{workload.Writer}, 1)
			})
		}
	}
}

// Every way to run a transfer must hold exactly two names, and release both.
func TestTransfersHoldTwoNames(t *testing.T) {
	if testing.Short() {
		t.Skip("starts Sema and etcd")
	}
	c := workload.Case{Mode: workload.HotTransfers, Clients: workload.Shared}
	var columns []string
	for _, p := range peer.All(peer.Config{Scratch: scratch}) {
		if len(p.Columns(c)) == 0 {
			continue
		}
		columns = append(columns, p.Columns(c)...)
		if _, err := p.Find(t.Context()); err != nil {
			t.Fatal(err)
		}
		running := start(t, p, peer.Options{Single: true})
		plain := running.Variants(workload.Case{Mode: load.Handoff, Clients: workload.Shared})[0]
		for _, variant := range running.Variants(c) {
			t.Run(variant.Column, func(t *testing.T) {
				transfer := openOne(t, variant)
				observer := openOne(t, plain)
				prefix := load.NewPrefix()
				for range 3 {
					err := transfer.Lock(t.Context(), prefix)
					if held := countHeld(t, observer, prefix, c.Accounts()); err != nil || held != 2 {
						t.Fatalf("after Lock: %d names held, %v; want 2", held, err)
					}
					err = transfer.Release(t.Context(), prefix)
					if held := countHeld(t, observer, prefix, c.Accounts()); err != nil || held != 0 {
						t.Fatalf("after Release: %d names held, %v; want 0", held, err)
					}
				}
			})
		}
	}
	if want := []string{"Sema", "Sema, nested", "etcd, nested"}; !slices.Equal(columns, want) {
		t.Errorf("got the columns %q, want %q", columns, want)
	}
}

// openOne returns the Locker of a single worker, which is closed at the end of the test.
func openOne(t *testing.T, variant peer.Variant) load.Locker {
	t.Helper()
	access, err := variant.Open(t.Context(), 1)
	if err != nil {
		t.Fatal(err)
	}
	l := dial(t, access, 0)
	t.Cleanup(func() {
		if err := errors.Join(l.Close(), access.Close()); err != nil {
			t.Error(err)
		}
	})
	return l
}

// countHeld returns the number of accounts that l cannot acquire.
func countHeld(t *testing.T, l load.Locker, prefix string, accounts int) (held int) {
	t.Helper()
	for i := range accounts {
		name := fmt.Sprint(prefix, "/", i)
		free, err := l.TryAcquire(t.Context(), name)
		if free {
			err = errors.Join(err, l.Release(t.Context(), name))
		} else {
			held++
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return held
}

// holdTogether checks that the workers in together can hold the lock concurrently, and that worker
// alone is rejected until they release it.
func holdTogether(t *testing.T, variant peer.Variant, together []int, alone int) {
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	access, err := variant.Open(ctx, 9)
	if err != nil {
		t.Fatal(err)
	}
	name := load.NewPrefix() + "/several"
	var holders []load.Locker
	for _, worker := range together {
		l := dial(t, access, worker)
		if err := l.Lock(ctx, name); err != nil {
			t.Fatalf("worker %d: %v", worker, err)
		}
		holders = append(holders, l)
	}
	last := dial(t, access, alone)
	if got, err := last.TryAcquire(ctx, name); got || err != nil {
		t.Errorf("TryAcquire by worker %d while %d hold the lock = %v, %v, want false", alone, together, got, err)
	}
	waited := make(chan error, 1)
	go func() { waited <- last.Lock(ctx, name) }()
	for _, l := range holders {
		if err := l.Release(ctx, name); err != nil {
			t.Error(err)
		}
	}
	if err := <-waited; err != nil {
		t.Error(err)
	}
	if err := errors.Join(last.Release(ctx, name), access.Close()); err != nil {
		t.Error(err)
	}
}

func start(t *testing.T, p peer.Peer, opts peer.Options) peer.Running {
	t.Helper()
	dir, err := os.MkdirTemp("", "sema-bench-test") // t.TempDir's parent is not readable for the user that runs PostgreSQL
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	running, err := p.Start(t.Context(), dir, opts)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := running.Stop(); err != nil {
			t.Error(err)
		}
	})
	return running
}

func checkExclusion(t *testing.T, mode load.Mode, variant peer.Variant) {
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	access, err := variant.Open(ctx, 2)
	if err != nil {
		t.Fatal(err)
	}
	one := dial(t, access, 0)
	two := dial(t, access, 1)
	if name := load.NewPrefix() + "/lock"; mode == load.Handoff || variant.Column == "etcd, lock" { // these block instead of rejecting
		checkHandsOff(t, ctx, one, two, name)
	} else {
		checkRejects(t, ctx, one, two, name)
	}
	for _, err := range []error{one.Close(), two.Close(), access.Close()} {
		if err != nil {
			t.Error(err)
		}
	}
}

func dial(t *testing.T, access *peer.Access, worker int) load.Locker {
	t.Helper()
	l, err := access.Dial(worker)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func checkRejects(t *testing.T, ctx context.Context, one, two load.Locker, name string) {
	t.Helper()
	try := func(l load.Locker, want bool) {
		t.Helper()
		if got, err := l.TryAcquire(ctx, name); got != want || err != nil {
			t.Fatalf("TryAcquire is %v, %v, want %v", got, err, want)
		}
	}
	release := func(l load.Locker) {
		t.Helper()
		if err := l.Release(ctx, name); err != nil {
			t.Fatal(err)
		}
	}
	try(one, true)
	try(two, false)
	try(two, false)
	release(one)
	try(two, true)
	try(one, false)
	release(two)
	try(one, true)
	release(one)
}

func checkHandsOff(t *testing.T, ctx context.Context, one, two load.Locker, name string) {
	t.Helper()
	if err := one.Lock(ctx, name); err != nil {
		t.Fatal(err)
	}
	locked := make(chan error, 1)
	go func() { locked <- two.Lock(ctx, name) }()
	select {
	case err := <-locked:
		t.Fatalf("Lock returned %v while another worker held the lock", err)
	case <-time.After(100 * time.Millisecond): // enough for a faulty lock to be granted
	}
	if err := one.Release(ctx, name); err != nil {
		t.Fatal(err)
	}
	if err := <-locked; err != nil {
		t.Fatal(err)
	}
	if err := two.Release(ctx, name); err != nil {
		t.Fatal(err)
	}
	if err := one.Lock(ctx, name); err != nil {
		t.Fatal(err)
	}
	if err := one.Release(ctx, name); err != nil {
		t.Fatal(err)
	}
}
