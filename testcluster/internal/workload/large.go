package workload

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/lib/wakeup"
	"github.com/semanode/sema/internal/testkit/oracle"
)

// largeClient holds many locks at once, and replaces those that it loses.
type largeClient struct {
	machine string
	cl      *client.Client
	rec     *oracle.Recorder
	ttl     time.Duration
	calls   chan struct{} // limits concurrent acquires and releases
}

// RunLargeClient holds w.Locks locks until ctx is done.
func RunLargeClient(ctx context.Context, w Config, machine string, cl *client.Client, rec *oracle.Recorder) {
	l := largeClient{machine: machine, cl: cl, rec: rec, ttl: w.LockTimeout, calls: make(chan struct{}, 1000)}
	var wg sync.WaitGroup
	for i := range w.Locks {
		wg.Go(func() {
			for try := 0; ctx.Err() == nil; try++ {
				l.hold(ctx, fmt.Sprintf("large/%d", i), fmt.Sprintf("%s-%d", machine, try))
				wakeup.Sleep(ctx, l.ttl) // until a lost lock has expired
			}
		})
	}
	wg.Wait()
}

// hold acquires one lock, and keeps it until it is lost or ctx is done.
func (l largeClient) hold(ctx context.Context, name, owner string) {
	id := l.machine + "-large"
	l.calls <- struct{}{}
	call := l.rec.Begin(oracle.Op{Client: id, Kind: oracle.Wait, Name: name, Owner: owner, Timeout: l.ttl})
	lock, err := l.cl.TryLock(ctx, name, client.LockOptions{Owner: owner, Timeout: l.ttl, WindDown: noWindDown})
	<-l.calls
	if err != nil {
		RecordResult(call, sema.Info{}, err)
		return
	}
	RecordResult(call, lock.Info(), nil)
	held := l.rec.Hold(oracle.Hold{Op: call.ID(), Client: id, Name: name, Owner: owner, Token: lock.Token(), WindDown: noWindDown})
	<-lock.Context().Done()
	held.End(ctx.Err() == nil, l.rec.At(lock.Deadline()))
	if ctx.Err() == nil {
		return // releasing lost locks would only add load
	}
	l.calls <- struct{}{}
	defer func() { <-l.calls }()
	call = l.rec.Begin(oracle.Op{Client: id, Kind: oracle.Release, Name: name, Token: lock.Token()})
	unlock(context.Background(), call, lock)
}
