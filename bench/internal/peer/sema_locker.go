//go:build unix

package peer

import (
	"context"
	"errors"
	"fmt"

	"github.com/semanode/sema"
	"github.com/semanode/sema/bench/internal/workload"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/load"
)

// semaLocker uses a client, which other workers may share. It calls the client's Service for
// non-blocking acquires, and uses a Lock, which renews itself, to wait in the queue.
type semaLocker struct {
	unsupportedLocker
	client  *client.Client
	service sema.Service
	terms   sema.Terms
	owner   string
	held    string       // name of the lock acquired through service, or empty
	lock    *client.Lock // nil unless a lock from Lock is held
	end     context.CancelFunc
}

func newSemaLocker(c *client.Client, worker int, terms sema.Terms) *semaLocker {
	return &semaLocker{client: c, service: c.WithTerms(terms), terms: terms, owner: fmt.Sprintf("worker-%d", worker)}
}

// termsOf returns a worker's lock options. The zero value is an exclusive lock.
func termsOf(w load.Mode, worker int) (t sema.Terms) {
	switch w {
	case workload.Permits:
		t.Permits = workload.AtATime
	case workload.Readers:
		t.Shared = worker != workload.Writer
	}
	return t
}

func (l *semaLocker) TryAcquire(ctx context.Context, name string) (bool, error) {
	info, err := l.service.Acquire(ctx, name, l.owner, sema.DefaultTimeout)
	if info.Status != sema.Acquired {
		return false, err
	}
	l.held = name
	return true, err
}

func (l *semaLocker) Lock(ctx context.Context, name string) error { return l.wait(ctx, name) }

// wait acquires name and also in one request. It stops waiting when ctx ends. A granted lock outlives ctx.
func (l *semaLocker) wait(ctx context.Context, name string, also ...sema.Part) error {
	lockCtx, end := context.WithCancel(context.WithoutCancel(ctx))
	stopWatching := context.AfterFunc(ctx, end)
	opts := client.LockOptions{Owner: l.owner, Permits: l.terms.Permits, Shared: l.terms.Shared, Also: also}
	lock, err := l.client.Lock(lockCtx, name, opts)
	stopWatching()
	if err != nil {
		end()
		return err
	}
	l.lock, l.end = lock, end
	return nil
}

func (l *semaLocker) Release(ctx context.Context, name string) error {
	if l.lock == nil || l.lock.Name() != name {
		err := l.service.Release(ctx, name)
		if errors.Is(err, sema.ErrNotHeld) && l.held != name { // the acquire failed and another worker holds the lock
			err = nil
		}
		l.held = ""
		return err
	}
	if err := l.lock.Unlock(ctx); err != nil {
		return err
	}
	l.end()
	l.lock = nil
	return nil
}

// semaMultiLock locks two names with one request.
type semaMultiLock struct{ *semaLocker }

func (m semaMultiLock) lockPair(ctx context.Context, a, b string) error {
	return m.wait(ctx, a, sema.Part{Name: b})
}

func (m semaMultiLock) releasePair(ctx context.Context) error {
	if m.lock == nil {
		return nil
	}
	return m.Release(ctx, m.lock.Name())
}

// semaProbe implements [Probe].
type semaProbe struct{ *client.Client }

// SemaProbe returns a Probe that uses c. Closing the Probe closes c.
func SemaProbe(c *client.Client) Probe { return semaProbe{c} }

func (r *semaRunning) Probe(context.Context) (Probe, error) {
	c, err := r.client()
	return semaProbe{c}, err
}

// Acquire needs no loop, as the client retries until ctx ends.
func (p semaProbe) Acquire(ctx context.Context, name string) error {
	info, err := p.Client.Acquire(ctx, name, "probe", sema.DefaultTimeout)
	if err != nil {
		return err
	}
	if info.Status != sema.Acquired {
		return fmt.Errorf("acquire uncontended lock %q: %v", name, info.Status)
	}
	return nil
}
