package client

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/apierror"
	"github.com/semanode/sema/internal/retry"
)

// ErrNotElected is returned by [Election.IsLeader] if the cluster is working and this candidate is not the leader.
var ErrNotElected = errors.New("sema: not elected")

// leaderCheckTimeout limits how long IsLeader tries to reach the cluster.
const leaderCheckTimeout = 5 * time.Second

// An Election is one candidate's part in a leader election. The leader is the holder of a lock, and each
// grant begins a term with its own context and fencing token. Unless the lock is released by force, a term's
// context is canceled before the next term begins on any candidate. An Election is safe for concurrent use.
type Election struct {
	client *Client
	name   string
	life   context.Context // canceled, with the reason as its cause, when the campaign ends
	end    context.CancelCauseFunc
	done   chan struct{} // closed when run has returned

	mu      sync.Mutex
	lock    *Lock         // of the latest term, which may have ended; nil before the first
	elected chan struct{} // closed and replaced when a term begins
}

// Campaign joins the queue for the lock name in the background, and joins it again whenever a term ends. Set
// opts.Owner to the address at which followers can reach this candidate, and opts.Timeout to how long the election
// may be without a leader after a crash. opts.Wait, Permits and Shared must not be set. The caller must call Close.
//
// The campaign continues through outages. It ends when ctx is done, or at an error that a retry cannot fix,
// such as [sema.ErrDenied]. IsLeader and Await then return the reason. [sema.ErrUnauthenticated] ends it only if
// the cluster has never queued or elected this candidate, because a [Config.TokenSource] can fail temporarily.
//
// If a term is lost or revoked, its work may still be running. The Election therefore releases the lock only in
// Resign and Close, and otherwise lets it expire.
func (c *Client) Campaign(ctx context.Context, name string, opts LockOptions) (*Election, error) {
	errs := []error{sema.ValidateName(name), opts.validateFor(name)}
	if opts.Wait > 0 {
		errs = append(errs, invalidDuration("Wait", opts.Wait, "0, because a campaign lasts until it is closed"))
	}
	if opts.Permits > 1 {
		errs = append(errs, &sema.InvalidError{Field: "Permits", Value: fmt.Sprint(opts.Permits), Limit: "0, because an election has one leader"})
	}
	if opts.Shared {
		errs = append(errs, &sema.InvalidError{Field: "Shared", Value: "true", Limit: "false, because an election has one leader"})
	}
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	e := &Election{client: c, name: name, done: make(chan struct{}), elected: make(chan struct{})}
	e.life, e.end = context.WithCancelCause(ctx)
	go e.run(opts)
	return e, nil
}

func (e *Election) run(opts LockOptions) {
	defer close(e.done)
	var accepted atomic.Bool // the cluster has queued or elected this candidate
	notify := opts.Notify
	opts.Notify = func(place sema.Place) {
		accepted.Store(true)
		if notify != nil {
			notify(place)
		}
	}
	initial := retry.Backoff{Base: 100 * time.Millisecond, Max: 5 * time.Second}
	for backoff := initial; e.life.Err() == nil; {
		switch lock, err := e.client.Lock(e.life, e.name, opts); {
		case err == nil:
			accepted.Store(true)
			e.mu.Lock()
			close(e.elected)
			e.lock, e.elected = lock, make(chan struct{})
			e.mu.Unlock()
			<-lock.Context().Done()
			backoff = initial
		case errors.Is(err, sema.ErrInvalid), errors.Is(err, sema.ErrDenied), errors.Is(err, sema.ErrClosed),
			errors.Is(err, sema.ErrUnauthenticated) && !accepted.Load():
			e.end(err)
		case e.life.Err() == nil:
			e.client.caller.log.Warn("campaign failed, retrying", "name", e.name, "error", err)
			select {
			case <-time.After(backoff.Next()):
			case <-e.life.Done():
			}
		}
	}
}

func (e *Election) latest() (*Lock, <-chan struct{}) {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.lock, e.elected
}

// Term returns the context and the fencing token of this candidate's current term, and whether there is one. The
// context is a [Lock.Context]. Term neither blocks nor sends a request, and is accurate after a pause of the process.
func (e *Election) Term() (term context.Context, token uint64, ok bool) {
	lock, _ := e.latest()
	if lock == nil || lock.Context().Err() != nil {
		return nil, 0, false
	}
	return lock.Context(), lock.Token(), true
}

// Await is like Term, but waits until this candidate is the leader. ctx limits only the wait.
func (e *Election) Await(ctx context.Context) (term context.Context, token uint64, err error) {
	for {
		_, elected := e.latest()
		if term, token, ok := e.Term(); ok {
			return term, token, nil
		}
		select {
		case <-elected:
		case <-e.life.Done():
			return nil, 0, context.Cause(e.life)
		case <-ctx.Done():
			return nil, 0, apierror.FromContext(ctx)
		}
	}
}

// IsLeader returns nil if this candidate is the leader. It implements the Elector interface of gocron.
//
// Otherwise it reads the lock from the cluster, for up to 5 s, and returns [ErrNotElected] if that succeeds. That needs
// the read permission. After any other error, such as [sema.ErrNoLeader], the work might not be running anywhere.
// IsLeader also logs such errors to [Config.Logger], because schedulers tend to discard them. On a hot path, use Term.
func (e *Election) IsLeader(ctx context.Context) error {
	if _, _, ok := e.Term(); ok {
		return nil
	}
	// A term that begins during the read does not count: the previous leader may have done this run.
	err := context.Cause(e.life)
	if err == nil {
		ctx, cancel := context.WithTimeout(ctx, leaderCheckTimeout)
		defer cancel()
		if _, err = e.Leader(ctx); err == nil || errors.Is(err, sema.ErrNotFound) {
			return ErrNotElected
		}
	}
	e.client.caller.log.Error("cannot determine the elected leader", "name", e.name, "error", err)
	return fmt.Errorf("election %q: %w", e.name, err)
}

// Leader returns the Owner of the current leader, or [sema.ErrNotFound] if there is none. A leader that has crashed
// is reported until its TTL has passed. To follow changes, use [Client.Watch].
func (e *Election) Leader(ctx context.Context) (owner string, err error) {
	info, err := e.client.Get(ctx, e.name)
	if err != nil {
		return "", err
	}
	if info.Token == 0 || info.Expired || info.Sharing().Finished {
		return "", sema.ErrNotFound
	}
	return info.Owner, nil
}

// Resign ends the term with the given token, whose work must have stopped, and lets the next candidate take over at
// once. This candidate joins the back of the queue. Resign does nothing if the term's lock is already gone. After an
// error the term has ended too, but the next one may begin only when the TTL has passed.
func (e *Election) Resign(ctx context.Context, token uint64) error {
	lock, _ := e.latest()
	if lock == nil || lock.Token() != token || lock.lease.Check() && time.Until(lock.Deadline()) <= 0 {
		return nil
	}
	if err := lock.Unlock(ctx); !errors.Is(err, sema.ErrLost) {
		return err
	}
	return nil
}

// Close leaves the queue, which can take up to 5 s if the cluster is unreachable, and resigns. Stop the leader's work
// first. IsLeader and Await then return [sema.ErrClosed]. Close may be called more than once.
func (e *Election) Close(ctx context.Context) error {
	e.end(sema.ErrClosed)
	<-e.done
	if lock, _ := e.latest(); lock != nil {
		return e.Resign(ctx, lock.Token())
	}
	return nil
}
