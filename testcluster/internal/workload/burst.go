package workload

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/testkit/oracle"
)

// burstReaders is more than one log entry may admit.
const burstReaders = fsm.MaxEffects + 8

// Burst queues many readers behind a writer, so that the writer's release leaves grants for the next log
// entry, whichever that is.
type Burst struct {
	Name               string // of the lock; no other worker may use it
	Writer, Readers    *client.Client
	WriterID, ReaderID string        // for oracle.Op.Client
	Timeout            time.Duration // of all calls together, and the TTL of the locks
}

// Run performs the burst, and returns when all readers have released their locks or given up. It calls
// releasing once, just before the writer's release or when it has failed to acquire the lock.
func (b Burst) Run(rec *oracle.Recorder, releasing func()) {
	ctx, cancel := context.WithTimeout(context.Background(), b.Timeout)
	defer cancel()
	writer := oracle.Op{Client: b.WriterID, Kind: oracle.Acquire, Name: b.Name, Owner: "writer of " + b.Name, Timeout: b.Timeout}
	call := rec.Begin(writer)
	info, err := b.Writer.Acquire(ctx, b.Name, writer.Owner, b.Timeout)
	if RecordResult(call, info, err) != oracle.OK {
		releasing()
		return
	}
	var queued, readers sync.WaitGroup
	for i := range burstReaders {
		queued.Add(1)
		readers.Go(func() { b.read(ctx, rec, fmt.Sprintf("reader %d of %s", i+1, b.Name), sync.OnceFunc(queued.Done)) })
	}
	queued.Wait()
	releasing()
	b.release(ctx, rec, b.Writer, b.WriterID, info.Token)
	readers.Wait()
}

// read waits for a shared lock and releases it. It calls queued once it is in the queue, or has failed.
func (b Burst) read(ctx context.Context, rec *oracle.Recorder, owner string, queued func()) {
	defer queued()
	op := oracle.Op{Client: b.ReaderID, Kind: oracle.Wait, Name: b.Name, Owner: owner, Timeout: b.Timeout, Terms: sema.Terms{Shared: true}}
	call := rec.Begin(op)
	info, err := b.Readers.WithTerms(op.Terms).(sema.Waiter).AcquireWait(ctx, b.Name, owner, b.Timeout, func(p sema.Place) {
		call.Placed(p.Position)
		queued()
	})
	if RecordResult(call, info, err) == oracle.OK {
		b.release(ctx, rec, b.Readers, b.ReaderID, info.Token)
	}
}

func (b Burst) release(ctx context.Context, rec *oracle.Recorder, cl *client.Client, id string, token uint64) {
	call := rec.Begin(oracle.Op{Client: id, Kind: oracle.Release, Name: b.Name, Token: token})
	_, err := cl.ReleaseToken(ctx, b.Name, token)
	RecordResult(call, sema.Info{}, err)
}
