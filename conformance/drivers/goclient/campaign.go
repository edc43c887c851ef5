//go:build linux

package main

import (
	"context"
	"errors"
	"log"
	"os/signal"
	"syscall"
	"time"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/conformance/protocol"
)

// Campaign implements [protocol.Candidate] with the loop of the manual's recipe.
func (c goClient) Campaign(a *protocol.Acquisition) error {
	ctx, stop := signal.NotifyContext(a.Context(), syscall.SIGTERM)
	defer stop()
	opts := client.LockOptions{Owner: a.Owner, Timeout: a.TTL.Duration(), WindDown: a.WindDown.Duration()}
	election, err := c.client.CampaignOnDemand(ctx, a.Name, opts)
	if err != nil {
		return err
	}
	for {
		term, token, err := election.Await(ctx)
		if err != nil {
			return errors.Join(err, election.Close(ctx))
		}
		lead(term, token, a)
		if err := election.Resign(ctx, token); err != nil {
			log.Printf("the next leader must wait for the TTL: %v", err)
		}
	}
}

func lead(term context.Context, token uint64, a *protocol.Acquisition) {
	if a.Block.CleansUp() {
		// The client does not call the leader's work, so the program logs its errors.
		if err := workAndCleanUp(term, "", token, a); errors.Is(err, errCleanup) {
			log.Print(err)
		}
		return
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
}
