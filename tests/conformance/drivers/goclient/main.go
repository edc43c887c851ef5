//go:build linux

// Goclient is the conformance driver for the Go client. It tests Client.Lock, or sema.Isolate with the flag -isolate.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/tests/conformance/protocol"
	"github.com/semanode/sema/transport/tlsfiles"
)

func main() {
	isolate := flag.Bool("isolate", false, "test sema.Isolate instead of Client.Lock")
	flag.Parse()
	server := protocol.Server{
		Features: []protocol.Feature{
			protocol.FeatureInProcess, protocol.FeatureCancel, protocol.FeatureCutoff, protocol.FeatureMulti,
			protocol.FeatureBurst, protocol.FeatureWatch, protocol.FeatureBlocks, protocol.FeaturePing, protocol.FeaturePatientTry,
			protocol.FeatureTLS, protocol.FeatureAccessToken, protocol.FeatureJWT, protocol.FeatureCleanup,
		},
		OpenCommand: func(open protocol.Command) (protocol.Client, error) {
			c, err := newClient(open)
			if *isolate {
				return isolateClient{goClient{c}}, err
			}
			return goClient{c}, err
		},
	}
	if !*isolate {
		server.Features = append(server.Features, protocol.FeatureWindDown, protocol.FeaturePool, protocol.FeatureCampaign,
			protocol.FeatureSpread, protocol.FeatureResume, protocol.FeatureHandover)
	}
	if err := server.Serve(os.Stdin, os.Stdout); err != nil {
		log.Fatal(err)
	}
}

func newClient(open protocol.Command) (*client.Client, error) {
	config := client.Config{Endpoints: open.Endpoints, Token: open.AccessToken}
	if open.TokenFile != "" {
		config.TokenSource = client.TokenFile(open.TokenFile)
	}
	if open.Logger {
		config.Logger = hclog.New(&hclog.LoggerOptions{Level: hclog.Warn})
	}
	if open.CA != "" {
		files, err := tlsfiles.Open(tlsfiles.Config{Use: tlsfiles.Client, CA: open.CA, Cert: open.Cert, Key: open.Cert})
		if err != nil {
			return nil, err
		}
		config.Credentials = files.Credentials(open.ServerName) // the files stay open until the process exits
	}
	return client.New(config)
}

type goClient struct{ client *client.Client }

// Close implements [protocol.Client].
func (c goClient) Close() error { return c.client.Close() }

// Watch implements [protocol.Watcher].
func (c goClient) Watch(until string) error {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	for change, err := range c.client.Watch(ctx, "") {
		if err != nil && ctx.Err() == nil {
			return err
		}
		for _, s := range change.Semaphores {
			if s.Name == until {
				return nil
			}
		}
		if change.Synced && until == "" {
			time.AfterFunc(protocol.ReadTime, cancel)
		}
	}
	return nil
}

// Run implements [protocol.Client].
func (c goClient) Run(ctx context.Context, a *protocol.Acquisition) protocol.Event {
	lock, err := c.acquire(ctx, a.Command)
	if err != nil {
		return protocol.Event{Outcome: outcome(err), Reason: reason(err), Error: err.Error()}
	}
	if a.Block == protocol.BlockReentering {
		if err := c.reenter(lock); err != nil {
			return protocol.Event{Outcome: protocol.Failed, Error: err.Error()}
		}
	}
	a.Member = lock.Name()
	var b block
	b.run(lock.Context(), lock.Token(), a)
	// A Go program learns of a loss from the lock's context or from Unlock.
	return b.ended(errors.Join(context.Cause(lock.Context()), lock.Unlock(context.WithoutCancel(ctx))))
}

// reenter waits for a lock under itself, and gives up when the client reports the deadlock.
func (c goClient) reenter(outer *client.Lock) error {
	errDeadlock := errors.New("deadlock")
	ctx, cancel := context.WithCancelCause(outer.Context())
	defer cancel(nil)
	_, err := c.client.Lock(ctx, outer.Name(), client.LockOptions{Notify: func(place sema.Place) {
		if place.Deadlock != nil {
			cancel(errDeadlock)
		}
	}})
	if err == nil || context.Cause(ctx) != errDeadlock {
		return fmt.Errorf("the nested acquire reported no deadlock: its error is %v", err)
	}
	return nil
}

func (c goClient) acquire(ctx context.Context, cmd protocol.Command) (*client.Lock, error) {
	opts := client.LockOptions{
		Owner:    cmd.Owner,
		Timeout:  cmd.TTL.Duration(),
		Permits:  cmd.Permits,
		AtLeast:  cmd.AtLeast.Duration(),
		AtMost:   cmd.AtMost.Duration(),
		Also:     also(cmd),
		WindDown: cmd.WindDown.Duration(),
	}
	if cmd.Wait != nil {
		opts.Wait = cmd.Wait.Duration()
	}
	switch try := cmd.Wait != nil && *cmd.Wait == 0; {
	case cmd.OneOf != nil && try:
		return c.client.TryLockOneOf(ctx, cmd.Name, cmd.OneOf, opts)
	case cmd.OneOf != nil:
		return c.client.LockOneOf(ctx, cmd.Name, cmd.OneOf, opts)
	case try:
		return c.client.TryLock(ctx, cmd.Name, opts)
	}
	return c.client.Lock(ctx, cmd.Name, opts)
}

func also(cmd protocol.Command) (parts []sema.Part) {
	for _, part := range cmd.Also {
		parts = append(parts, sema.Part{Name: part.Name, Permits: part.Permits})
	}
	return parts
}

// block records what the code under a lock has observed.
type block struct {
	confirmed, left protocol.Micros

	background          sync.WaitGroup
	backgroundConfirmed protocol.Micros
}

// run runs the block under the lock's context.
func (b *block) run(ctx context.Context, token uint64, a *protocol.Acquisition) {
	if a.Block == protocol.BlockBackground {
		b.background.Go(func() { b.backgroundConfirmed, _ = checkUntil(nil, a.Interval(), isDone(ctx)) })
	}
	a.Acquired(token, protocol.Now())
	b.confirmed = work(ctx, a)
	b.left = protocol.Now()
}

// ended waits for the block's background work, and returns the event for the client's result.
func (b *block) ended(err error) protocol.Event {
	b.background.Wait()
	event := protocol.Event{Outcome: outcome(err), Confirmed: max(b.confirmed, b.backgroundConfirmed), At: b.left}
	if err != nil {
		event.Reason = reason(err)
		event.Error = err.Error()
	}
	return event
}

// work checks the lock until the block must end. It returns the time of the last successful check.
func work(ctx context.Context, a *protocol.Acquisition) protocol.Micros {
	mustStop := func() bool { return ctx.Err() != nil }
	if a.Block == protocol.BlockSignal {
		mustStop = isDone(ctx)
	}
	confirmed, stopped := checkUntil(a.Leave, a.Interval(), mustStop)
	switch {
	case !stopped:
	case errors.Is(context.Cause(ctx), sema.ErrLost):
		a.Lost()
	case a.Block == protocol.BlockGraceful:
		a.Stopping()
	}
	<-a.Leave
	return confirmed
}

// checkUntil calls mustStop until it returns true or leave is closed. It returns the time of the last successful check.
func checkUntil(leave <-chan struct{}, interval time.Duration, mustStop func() bool) (confirmed protocol.Micros, stopped bool) {
	for {
		now := protocol.Now()
		if mustStop() {
			return confirmed, true
		}
		confirmed = now
		select {
		case <-leave:
			return confirmed, false
		case <-time.After(interval):
		}
	}
}

// isDone returns a check that uses only the context's Done method.
func isDone(ctx context.Context) func() bool {
	return func() bool {
		select {
		case <-ctx.Done():
			return true
		default:
			return false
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
