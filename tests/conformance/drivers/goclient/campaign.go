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

// Campaign implements [protocol.Candidate] as the manual describes.
func (c goClient) Campaign(a *protocol.Acquisition) error {
	ctx, stop := signal.NotifyContext(a.Context(), syscall.SIGTERM)
	defer stop()
	opts := client.LockOptions{Owner: a.Owner, Timeout: a.TTL.Duration(), WindDown: a.WindDown.Duration()}
	return c.client.Lead(ctx, a.Name, opts, func(term context.Context, lock *client.Lock) error {
		return lead(term, lock.Token(), a)
	})
}

func lead(term context.Context, token uint64, a *protocol.Acquisition) error {
	if a.Block.CleansUp() {
		return workAndCleanUp(term, "", token, a)
	}
	a.Acquired(token, protocol.Now())
	if a.Block == protocol.BlockIgnoring {
		term = context.WithoutCancel(term)
	}
	confirmed, notified := checkUntil(a.Leave, a.Interval(), isDone(term))
	result := protocol.Failed
	if notified {
		result = protocol.Canceled
		time.Sleep(a.WindDown.Duration() / 2)
	}
	a.TermEnded(result, confirmed, protocol.Now())
	return nil
}
