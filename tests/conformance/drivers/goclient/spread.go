//go:build linux

package main

import (
	"context"
	"os/signal"
	"syscall"
	"time"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/tests/conformance/protocol"
)

const shardCheckInterval = 50 * time.Millisecond

// Spread implements [protocol.Worker].
func (c goClient) Spread(cmd protocol.Command, emit func(protocol.Event)) error {
	return c.spread(context.Background(), cmd, func(ctx context.Context, shard string, lock *client.Lock) error {
		event := protocol.Event{Type: protocol.EventAcquired, ID: cmd.ID, Name: shard, Token: lock.Token(), At: protocol.Now()}
		emit(event)
		event.Confirmed, _ = checkUntil(nil, shardCheckInterval, isDone(ctx))
		time.Sleep(cmd.WindDown.Duration() / 2)
		event.Type = protocol.EventEnded
		event.Outcome = protocol.Canceled
		event.At = protocol.Now()
		emit(event)
		return nil
	})
}

// SpreadWithCleanup implements [protocol.CleanupWorker].
func (c goClient) SpreadWithCleanup(a *protocol.Acquisition) error {
	return c.spread(a.Context(), a.Command, func(ctx context.Context, shard string, lock *client.Lock) error {
		return workAndCleanUp(ctx, shard, lock.Token(), a)
	})
}

// spread runs a worker until SIGTERM, or until ctx is done.
func (c goClient) spread(ctx context.Context, cmd protocol.Command, work func(context.Context, string, *client.Lock) error) error {
	ctx, stop := signal.NotifyContext(ctx, syscall.SIGTERM)
	defer stop()
	opts := client.LockOptions{Owner: cmd.Owner, TTL: cmd.TTL.Duration(), WindDown: cmd.WindDown.Duration()}
	err := c.client.Spread(ctx, cmd.Name, cmd.Shards, opts, work)
	if ctx.Err() != nil {
		return nil
	}
	return err
}
