// Package session tracks the locks and open attempts behind a [sema.Service]. It adapts a [Backend],
// whose calls take explicit tokens and attempts, to a Service, whose calls take neither. Both the
// network client and the node use it.
//
// # State
//
// For each name, a session stores the token and creation time of its latest lock, and any acquires with
// an unknown outcome. It forgets a name once the lock is released or lost, so its memory use depends only
// on what it holds. A multi-lock is stored under its first name. Its other names are those of the session's
// lock options, and each of them refers to the session's latest lock.
//
// # Attempts
//
// Each acquire is an attempt with its own sequence number, which serves as the idempotency key. An
// attempt stays open until its outcome is known:
//
//   - A response with any status closes it, as does an error that guarantees that nothing changed.
//   - An unknown outcome leaves it open. The next Acquire of that name resumes it if the owner and TTL
//     are the same. Otherwise that Acquire first undoes it, and fails if it cannot. Release also undoes
//     it. Only a response from the log resolves an unknown outcome, so any other failure of a retry is
//     again reported as "outcome unknown".
//   - [sema.ErrAttemptFinished] means that the attempt was granted a lock, the response was lost, and
//     the lock is now gone, or that a copy of the process has acknowledged it. The acquire continues
//     with a new attempt, and never undoes the finished one.
//
// A resumed attempt may have been granted long ago. The session therefore renews the lock before it
// returns, because the caller counts the TTL from the current call.
//
// [Session.Obtain] and [Session.AcquireWait] undo an attempt with an unknown outcome immediately, so
// they leave nothing for a later call to resume. Waits use separate client IDs, because they can stay
// open for a long time.
//
// # Restored copies
//
// Copies of a process that are restored from one snapshot have the same client IDs and counters. If they
// sent the same key, the cluster would return the same grant to each. A client therefore skips a random
// count of numbers whenever an ID has no open attempt. The attempts of a copy that falls behind are
// reported as finished, and it takes a new ID. This does not protect a process that had a lock or an
// open attempt at the snapshot.
package session

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/core/lease"
	"github.com/semanode/sema/internal/wire"
)

// Backend is the part of [wire.Backend] that a Session needs. Its methods are called concurrently,
// and never with a mutex held.
type Backend interface {
	Acquire(ctx context.Context, req wire.AcquireRequest) (sema.Info, error)
	Touch(ctx context.Context, req wire.TouchRequest) (sema.Info, error)
	Release(ctx context.Context, req wire.ReleaseRequest) (released bool, err error)
	Get(ctx context.Context, req sema.GetRequest) (sema.GetResult, error)
	Wait(ctx context.Context, req wire.AcquireRequest, onPosition func(sema.Place)) (sema.Info, error)
}

// Session implements [sema.Service] on top of a Backend. It is safe for concurrent use.
//
// A session holds at most one lock per name. Goroutines that compete for the same name each need their
// own session; see [Session.Fork].
type Session struct {
	// NewLocker, if it is set before the first call, implements Locker for the Session and its forks. terms may be nil.
	NewLocker func(terms *sema.Terms) Locker

	backend  Backend
	attempts *attempts       // shared with all forks
	waits    *attempts       // the attempts of waits; also shared with all forks
	undos    *continuedUndos // also shared with all forks; nil in the session of a node
	terms    *sema.Terms     // lock options for all acquires; nil for exclusive locks
	invalid  error           // returned by every acquire if terms is invalid

	mu    sync.Mutex // never held across a call of the backend
	names map[string]nameState
}

var (
	_ sema.Waiter = (*Session)(nil)
	_ sema.Forker = (*Session)(nil)
	_ sema.Sharer = (*Session)(nil)
)

// New returns the Session of a node, which numbers its attempts consecutively and does not need to be
// closed. The client ID must not have been used before. If id is zero, New generates one.
func New(backend Backend, id sema.ClientID) *Session {
	if id.IsZero() {
		id = NewClientID()
	}
	return newSession(backend, id, consecutive)
}

// NewForClient returns a Session whose attempts differ between restored copies of the process. If it
// fails to undo an acquire with a minimum hold time, it continues in the background. The caller must
// call stop, which cancels those undos, including those of forks, and waits for them.
func NewForClient(backend Backend) (s *Session, stop func()) {
	s = newSession(backend, NewClientID(), withSkips)
	s.undos = newContinuedUndos()
	return s, s.undos.close
}

func newSession(backend Backend, id sema.ClientID, n numbering) *Session {
	return &Session{
		backend:  backend,
		attempts: newAttempts(id, n),
		waits:    newAttempts(NewClientID(), n),
		names:    map[string]nameState{},
	}
}

// Fork returns a Service that uses the same backend but shares no locks with s. Both use the same
// client IDs, so a fork adds no state to the cluster.
func (s *Session) Fork() sema.Service {
	return s.fork(s.terms, s.invalid)
}

// WithTerms implements [sema.Sharer]. Like a fork, the result shares no locks with s.
func (s *Session) WithTerms(terms sema.Terms) sema.Service {
	return s.fork(terms.Pointer(), terms.Validate())
}

func (s *Session) fork(terms *sema.Terms, invalid error) *Session {
	return &Session{NewLocker: s.NewLocker, backend: s.backend, attempts: s.attempts, waits: s.waits, undos: s.undos,
		terms: terms, invalid: invalid, names: map[string]nameState{}}
}

// validate checks the arguments of an acquire. Invalid lock options must not be sent, because the wire
// format would truncate numbers that are too large.
func (s *Session) validate(name, owner string, timeout time.Duration) error {
	err := sema.Validate(name, owner, timeout)
	switch {
	case s.invalid != nil:
		return errors.Join(err, s.invalid)
	case err == nil && s.terms != nil:
		return s.terms.ValidateFor(name)
	}
	return err
}

// Ack returns the acknowledgment to send with renewals of locks that the Session does not track. It
// shows the cluster that this client is alive, and which responses it has received.
func (s *Session) Ack() sema.Attempt { return s.waits.ack(nil) }

// A Locker is like [Session.AcquireWait], but returns a lock that is renewed in the background. The Session does not
// track it. The lock's context is derived from ctx.
type Locker = func(ctx context.Context, name, owner string, ttl time.Duration, notify func(sema.Place)) (sema.Info, lease.Held, error)

// Locker returns the function with which [sema.Isolate] locks, with the lock options of s. It returns nil if s belongs to
// no client, or if the options are invalid, so that AcquireWait reports them.
func (s *Session) Locker() Locker {
	if s.NewLocker == nil || s.invalid != nil {
		return nil
	}
	return s.NewLocker(s.terms)
}

// Touch implements [sema.Service]. If the session has no lock on name, it returns [sema.ErrNotHeld]
// without sending a request.
func (s *Session) Touch(ctx context.Context, name string) (sema.Info, error) {
	if err := sema.ValidateName(name); err != nil {
		return sema.Info{}, err
	}
	first := s.firstName(name)
	held := s.held(first)
	if held.token == 0 {
		return sema.Info{}, sema.ErrNotHeld
	}
	info, err := s.renew(ctx, wire.TouchRequest{Name: name, Token: held.token, Attempt: s.attempts.ack(held.by.from)}, held.createdAt)
	if errors.Is(err, sema.ErrNotHeld) && !errors.Is(err, sema.ErrRevoked) { // after a cutoff, Release still needs the token
		s.forgetGrant(first, held)
	}
	if err != nil {
		return sema.Info{}, err
	}
	return info, nil
}

// renew renews the lock that was granted at createdAt. If the token belongs to another grant, the error matches
// [sema.ErrNotHeld] and [lease.ErrOtherGrant].
func (s *Session) renew(ctx context.Context, req wire.TouchRequest, createdAt time.Time) (sema.Info, error) {
	info, err := s.backend.Touch(ctx, req)
	if err == nil && lease.OtherGrant(createdAt, info.CreatedAt) {
		return sema.Info{}, fmt.Errorf("%w: %w", sema.ErrNotHeld, lease.ErrOtherGrant)
	}
	return info, err
}

// Get implements [sema.Service].
func (s *Session) Get(ctx context.Context, name string) (sema.Info, error) {
	return s.get(ctx, sema.GetRequest{Name: name})
}

// GetStale is like Get, but reads the local state of any node. It needs no leader, and the result may
// be out of date.
func (s *Session) GetStale(ctx context.Context, name string) (sema.Info, error) {
	return s.get(ctx, sema.GetRequest{Name: name, Stale: true})
}

func (s *Session) get(ctx context.Context, req sema.GetRequest) (sema.Info, error) {
	if err := req.Validate(); err != nil {
		return sema.Info{}, err
	}
	req.Token = s.Token(req.Name) // selects this session's lock if there are several holders
	got, err := s.backend.Get(ctx, req)
	if err != nil {
		return sema.Info{}, err
	}
	s.SetStatus(&got.Info)
	return got.Info, nil
}

// Token returns the token of this session's lock on name, or 0.
func (s *Session) Token(name string) uint64 { return s.held(s.firstName(name)).token }

// SetStatus sets info.Status for the result of a read: Acquired if the lock belongs to this session, and
// OwnedBySomeoneElse otherwise.
func (s *Session) SetStatus(info *sema.Info) {
	info.Status = sema.OwnedBySomeoneElse
	held := s.held(s.firstName(info.Name))
	own := info.Token != 0 && info.Token == held.token && !lease.OtherGrant(held.createdAt, info.CreatedAt)
	if own && !info.Sharing().Finished {
		info.Status = sema.Acquired
	}
}
