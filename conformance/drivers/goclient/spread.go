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
func (c goClient) Spread(cmd protocol.Command, emit func(protocol.Event)) error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	opts := client.LockOptions{Owner: cmd.Owner, TTL: cmd.TTL.Duration(), WindDown: cmd.WindDown.Duration()}
	err := c.client.Spread(ctx, cmd.Name, cmd.Shards, opts, func(ctx context.Context, shard string, lock *client.Lock) error {
		event := protocol.Event{Type: protocol.EventAcquired, ID: cmd.ID, Name: shard, Token: lock.Token(), At: protocol.Now()}
		emit(event)
		event.Confirmed, _ = checkUntil(nil, shardCheckInterval, isDone(ctx))
		time.Sleep(opts.WindDown / 2)
		event.Type = protocol.EventEnded
		event.Outcome = protocol.Canceled
		event.At = protocol.Now()
		emit(event)
		return nil
	})
	if ctx.Err() != nil {
		return nil
	}
	return err
}
