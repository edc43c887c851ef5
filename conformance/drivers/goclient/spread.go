//go:build linux

package main

import (
	"context"
	"os/signal"
	"syscall"
	"time"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/conformance/protocol"
)

const shardCheckInterval = 50 * time.Millisecond

// Spread implements [protocol.Worker].
func (c goClient) Spread(ctx context.Context, a *protocol.Acquisition) error {
	ctx, stop := signal.NotifyContext(ctx, syscall.SIGTERM)
	defer stop()
	opts := client.LockOptions{Owner: a.Owner, TTL: a.TTL.Duration(), WindDown: a.WindDown.Duration()}
	err := c.client.Spread(ctx, a.Name, a.Shards, opts, func(ctx context.Context, shard string, lock *client.Lock) error {
		if a.Block.CleansUp() {
			return workAndCleanUp(ctx, shard, lock.Token(), a)
		}
		event := protocol.Event{Type: protocol.EventAcquired, Name: shard, Token: lock.Token(), At: protocol.Now()}
		a.Emit(event)
		event.Confirmed, _ = checkUntil(nil, shardCheckInterval, isDone(ctx))
		time.Sleep(opts.WindDown / 2)
		event.Type = protocol.EventEnded
		event.Outcome = protocol.Canceled
		event.At = protocol.Now()
		a.Emit(event)
		return nil
	})
	if ctx.Err() != nil {
		return nil
	}
	return err
}
