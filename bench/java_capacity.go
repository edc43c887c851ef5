//go:build unix

package main

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"time"

	"github.com/semanode/sema/bench/internal/peer"
	"github.com/semanode/sema/bench/internal/proc"
	"github.com/semanode/sema/bench/internal/report"
)

const (
	capacityTTL    = 10 * time.Second
	capacityPrefix = "capacity/"
	capacityQueue  = capacityPrefix + "0" // the first of the held locks

	// capacityPatience is the time for the acquires, and for granting the lock to each waiter in turn.
	capacityPatience = 5 * time.Minute
)

// javaCapacity measures one Java client that holds many locks while many virtual threads wait for one of them.
func (b *bench) javaCapacity(ctx context.Context) error {
	i := slices.IndexFunc(b.peers, func(p availablePeer) bool { return p.about.Name == report.Ours })
	if i < 0 || b.javaLocks == 0 {
		return nil
	}
	s, err := b.startJava(ctx, b.peers[i])
	if err == nil {
		err = errors.Join(b.measureCapacity(ctx, s), s.stop())
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if err != nil {
		b.fail(fmt.Errorf("capacity of the Java client: %w", err))
	}
	return nil
}

// checkJavaCapacity drops the measurement if this machine cannot take it.
func (b *bench) checkJavaCapacity(hasJava bool) {
	supported := hasJava && runtime.GOOS == "linux"
	if supported || b.javaLocks == 0 {
		return
	}
	const reason = "the Java client's capacity needs Linux, and a JDK in JAVA_HOME or PATH"
	b.logf("skipped: %s", reason)
	b.data.Absent = append(b.data.Absent, reason)
	b.javaLocks = 0
}

func (b *bench) measureCapacity(ctx context.Context, s javaSystem) (err error) {
	ctx, cancel := context.WithTimeout(ctx, b.idleFor+capacityPatience)
	defer cancel()
	result := report.JavaCapacity{Locks: b.javaLocks, TTL: capacityTTL, Duration: b.idleFor, Waiters: b.javaWaiters}
	servers, err := s.running.Pids(ctx)
	if err != nil {
		return err
	}
	if err := s.client.Call(ctx, nil, "hold", capacityPrefix, result.Locks, capacityTTL.Milliseconds()); err != nil {
		return err
	}
	if result.SocketsBefore, err = proc.Sockets(s.client.Pid()); err != nil {
		return err
	}
	if err := s.client.Call(ctx, nil, "queue", capacityQueue, result.Waiters, capacityTTL.Milliseconds()); err != nil {
		return err
	}
	queues, ok := s.running.(peer.Queuer)
	if !ok {
		return errors.New("the peer does not report its queues")
	}
	if err := queues.WaitQueued(ctx, capacityQueue, result.Waiters); err != nil {
		return err
	}
	b.logf("the Java client holds %d locks and has %d waiters", result.Locks, result.Waiters)
	if result.Cores, err = measureCores(ctx, result.Duration, []int{s.client.Pid()}, servers); err != nil {
		return err
	}
	if result.Sockets, err = proc.Sockets(s.client.Pid()); err != nil {
		return err
	}
	var released struct{ Lost int }
	if err := s.client.Call(ctx, &released, "release"); err != nil {
		return err
	}
	result.Lost = released.Lost
	b.data.Capacity = &result
	return nil
}
