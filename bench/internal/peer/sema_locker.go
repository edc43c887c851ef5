//go:build unix

package peer

import (
	"context"
	"fmt"

	"github.com/semanode/sema"
	"github.com/semanode/sema/bench/internal/workload"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/testkit/load"
)

func newSemaLocker(c *client.Client, worker int, terms sema.Terms) *load.ClientLocker {
	return load.NewClientLocker(c, fmt.Sprint("worker-", worker), sema.DefaultTimeout, terms)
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

// semaMultiLock locks two names with one request.
type semaMultiLock struct {
	*load.ClientLocker
	first string // of the last pair
}

func (m *semaMultiLock) lockPair(ctx context.Context, a, b string) error {
	m.first = a
	return m.LockAll(ctx, a, sema.Part{Name: b})
}

func (m *semaMultiLock) releasePair(ctx context.Context) error { return m.Release(ctx, m.first) }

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
