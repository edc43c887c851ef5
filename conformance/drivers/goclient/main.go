//go:build linux

// Goclient is the conformance driver for the Go client.
package main

import (
	"context"
	"errors"
	"log"
	"os"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/conformance/protocol"
)

func main() {
	server := protocol.Server{
		Features: []protocol.Feature{protocol.FeatureInProcess, protocol.FeatureCancel, protocol.FeatureCutoff, protocol.FeatureMulti},
		Open: func(endpoints []string) (protocol.Client, error) {
			c, err := client.New(client.Config{Endpoints: endpoints})
			return goClient{c}, err
		},
	}
	if err := server.Serve(os.Stdin, os.Stdout); err != nil {
		log.Fatal(err)
	}
}

type goClient struct{ client *client.Client }

// Run implements [protocol.Client].
func (c goClient) Run(ctx context.Context, a *protocol.Acquisition) protocol.Event {
	lock, err := c.acquire(ctx, a.Command)
	if err != nil {
		return protocol.Event{Outcome: outcome(err), Reason: reason(err), Error: err.Error()}
	}
	a.Acquired(lock.Token(), protocol.Now())
	ended := protocol.Event{Confirmed: work(lock, a), At: protocol.Now()}

	// A Go program learns of a loss from the lock's context or from Unlock.
	err = errors.Join(context.Cause(lock.Context()), lock.Unlock(context.WithoutCancel(ctx)))
	if ended.Outcome = outcome(err); err != nil {
		ended.Reason, ended.Error = reason(err), err.Error()
	}
	return ended
}

func (c goClient) acquire(ctx context.Context, cmd protocol.Command) (*client.Lock, error) {
	opts := client.LockOptions{
		Owner:   cmd.Owner,
		Timeout: cmd.TTL.Duration(),
		Permits: cmd.Permits,
		AtLeast: cmd.AtLeast.Duration(),
		AtMost:  cmd.AtMost.Duration(),
	}
	for _, part := range cmd.Also {
		opts.Also = append(opts.Also, sema.Part{Name: part.Name, Permits: part.Permits})
	}
	if cmd.Wait != nil {
		if *cmd.Wait == 0 {
			return c.client.TryLock(ctx, cmd.Name, opts)
		}
		opts.Wait = cmd.Wait.Duration()
	}
	return c.client.Lock(ctx, cmd.Name, opts)
}

// work checks the lock until the block must end. It returns the time of the last successful check.
func work(lock *client.Lock, a *protocol.Acquisition) (confirmed protocol.Micros) {
	for {
		now := protocol.Now()
		if lock.Context().Err() != nil {
			if errors.Is(context.Cause(lock.Context()), sema.ErrLost) {
				a.Lost()
			}
			<-a.Leave
			return confirmed
		}
		confirmed = now
		select {
		case <-a.Leave:
			return confirmed
		case <-time.After(protocol.CheckInterval):
		}
	}
}

func reason(err error) protocol.Reason {
	switch {
	case errors.Is(err, sema.ErrMaxHoldTime): // also matches ErrRevoked
		return protocol.Maximum
	case errors.Is(err, sema.ErrRevoked):
		return protocol.Revoked
	}
	return ""
}

func outcome(err error) protocol.Outcome {
	switch {
	case err == nil:
		return protocol.Released
	case errors.Is(err, sema.ErrLost):
		return protocol.Lost
	case errors.Is(err, context.Canceled):
		return protocol.Canceled
	case errors.Is(err, sema.ErrHeld):
		return protocol.Busy
	case errors.Is(err, sema.ErrNoLeader), errors.Is(err, sema.ErrOutcomeUnknown):
		return protocol.Unavailable
	}
	return protocol.Failed
}
