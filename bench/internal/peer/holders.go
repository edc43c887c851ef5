//go:build unix

package peer

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"

	"github.com/semanode/sema/bench/internal/proc"
	"github.com/semanode/sema/client"
)

// HolderTTL is the TTL of the locks of idle clients. Both client libraries renew after a third of it.
const HolderTTL = 30 * time.Second

// holdersPerProcess keeps a process within common limits on open files. An etcd client has a
// connection to every node.
const holdersPerProcess = 2500

// holdersReady is the line that a process prints once all of its clients hold their locks.
const holdersReady = "holders are ready"

// Holders is a set of processes whose clients each hold one lock and renew it.
type Holders struct{ processes nodes }

// StartHolders connects n clients to a cluster of the named peer, which must be Sema or etcd. It returns
// once all of them hold their locks. The caller must call Stop.
func StartHolders(ctx context.Context, peer string, cluster Cluster, n int) (*Holders, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	h := new(Holders)
	for first := 0; first < n; first += holdersPerProcess {
		args := []string{"peer", "holders", "-system", peer, "-endpoints", strings.Join(cluster.Endpoints(), ","),
			"-first", strconv.Itoa(first), "-count", strconv.Itoa(min(holdersPerProcess, n-first))}
		started, err := startNodes(ctx, []proc.Spec{{Path: self, Args: args, Ready: holdersReady}})
		if err != nil {
			return nil, errors.Join(fmt.Errorf("start the clients from %d on: %w", first, err), h.Stop())
		}
		h.processes = append(h.processes, started...)
	}
	return h, nil
}

// Pids returns the IDs of the processes.
func (h *Holders) Pids() []int { return h.processes.pids() }

// Err returns an error if a client has lost its lock.
func (h *Holders) Err() error { return h.processes.crashed() }

// Stop kills the processes.
func (h *Holders) Stop() error { return h.processes.stop() }

// holdFunc connects a new client and acquires the named lock within ctx. The client renews the lock
// for as long as the process runs. The returned context ends if the lock is lost.
type holdFunc func(ctx context.Context, endpoints []string, name string) (context.Context, error)

// serveHolders runs one process of [StartHolders] until ctx ends or a lock is lost. It leaves the
// clients open, because the process exits afterwards.
func serveHolders(ctx context.Context, args []string, out io.Writer) error {
	flags := flag.NewFlagSet("holders", flag.ContinueOnError)
	system := flags.String("system", "", "")
	endpoints := flags.String("endpoints", "", "")
	first := flags.Int("first", 0, "")
	count := flags.Int("count", 0, "")
	if err := flags.Parse(args); err != nil {
		return err
	}
	hold, ok := map[string]holdFunc{"sema": holdSema, "etcd": holdEtcd}[*system]
	if !ok {
		return fmt.Errorf("unsupported system %q", *system)
	}
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	// Independent clients do not renew in bursts, so these start over one renewal interval. A few clients start sooner.
	began := time.Now()
	gap := HolderTTL / 3 / time.Duration(max(*count, 1000))
	err := concurrently(ctx, *count, func(ctx context.Context, i int) error {
		time.Sleep(time.Until(began.Add(time.Duration(i) * gap)))
		name := fmt.Sprint("idle/", *first+i)
		held, err := hold(ctx, strings.Split(*endpoints, ","), name)
		if err != nil {
			return fmt.Errorf("acquire %s: %w", name, err)
		}
		context.AfterFunc(held, func() { fail(fmt.Errorf("lost %s: %w", name, context.Cause(held))) })
		return nil
	})
	if err != nil {
		return err
	}
	fmt.Fprintln(out, holdersReady)
	<-ctx.Done()
	return context.Cause(ctx)
}

func holdSema(ctx context.Context, endpoints []string, name string) (context.Context, error) {
	c, err := client.New(client.Config{Endpoints: endpoints})
	if err != nil {
		return nil, err
	}
	lock, err := c.Lock(context.WithoutCancel(ctx), name, client.LockOptions{Timeout: HolderTTL, Wait: startTimeout})
	if err != nil {
		return nil, err
	}
	return lock.Context(), nil
}

func holdEtcd(ctx context.Context, endpoints []string, name string) (context.Context, error) {
	c, err := clientv3.New(clientv3.Config{Endpoints: endpoints, Logger: zap.NewNop()})
	if err != nil {
		return nil, err
	}
	session, err := newEtcdSession(ctx, c, HolderTTL)
	if err != nil {
		return nil, err
	}
	return session.Ctx(), concurrency.NewMutex(session, name).Lock(ctx)
}
