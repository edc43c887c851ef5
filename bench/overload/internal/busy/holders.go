//go:build linux

package busy

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"
)

// Losses counts the holders that lost their locks. One holder can count in several fields.
type Losses struct {
	Reported  int    `json:"reported"`        // the client reported the loss
	Gone      int    `json:"gone"`            // the cluster no longer has the grant, or it has expired
	Unchecked int    `json:"unchecked"`       // the cluster did not respond to the check
	Cause     string `json:"cause,omitempty"` // of one reported loss
}

// Any reports whether a lock was lost, or may have been.
func (l Losses) Any() bool { return l.Reported+l.Gone+l.Unchecked > 0 }

// Add adds the counts of other to l.
func (l *Losses) Add(other Losses) {
	l.Reported += other.Reported
	l.Gone += other.Gone
	l.Unchecked += other.Unchecked
}

// checkTimeout limits how long [Holders.Check] waits for the cluster.
const checkTimeout = 20 * time.Second

// Holders is a process whose clients each hold and renew one lock. They have their own process so that renewals do
// not queue behind the goroutines of busy clients.
type Holders struct{ *Process }

// StartHolders returns once n holders have their locks. The caller must call Kill.
func StartHolders(ctx context.Context, target Target, n int, ttl time.Duration) (*Holders, error) {
	p, err := start(ctx, childConfig{Target: target, Holders: n, TTL: ttl})
	if err != nil {
		return nil, fmt.Errorf("start the holders: %w", err)
	}
	return &Holders{p}, nil
}

// Reported returns the losses that the holders have reported so far.
func (h *Holders) Reported(ctx context.Context) (Losses, error) { return h.get(ctx, "/reported") }

// Check is like Reported, but also checks that the cluster still has each holder's grant.
func (h *Holders) Check(ctx context.Context) (Losses, error) { return h.get(ctx, "/check") }

func (h *Holders) get(ctx context.Context, path string) (l Losses, err error) {
	ctx, cancel := context.WithTimeout(ctx, processTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+h.Addr+path, nil)
	if err != nil {
		return l, err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return l, errors.Join(fmt.Errorf("query the holders: %w", err), h.Err())
	}
	defer resp.Body.Close()
	err = json.NewDecoder(resp.Body).Decode(&l)
	return l, err
}

// holder is a client that holds one lock. It does not acquire it again after a loss.
type holder struct {
	locker
	held context.Context
}

type holders []holder

// serveHolders starts the holders, which renew their locks until ctx ends, and adds the requests of [Holders] to mux. It
// leaves the clients open, because the process then exits.
func serveHolders(ctx context.Context, cfg childConfig, mux *http.ServeMux) (err error) {
	all := make(holders, cfg.Holders)
	for id := range all {
		h := &all[id]
		if h.locker, err = newLocker(cfg.Target, id, fmt.Sprint("holder/", id)); err != nil {
			return err
		}
		if err := retry(ctx, func() (err error) { h.held, err = h.hold(ctx, cfg.TTL); return err }); err != nil {
			return err
		}
	}
	mux.HandleFunc("GET /reported", func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(all.reported()) // the parent reports an incomplete response
	})
	mux.HandleFunc("GET /check", func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), checkTimeout)
		defer cancel()
		_ = json.NewEncoder(w).Encode(all.check(ctx))
	})
	return nil
}

// reported counts the losses that the clients have reported.
func (all holders) reported() (l Losses) {
	for _, h := range all {
		if h.held.Err() != nil {
			l.Reported++
			l.Cause = context.Cause(h.held).Error()
		}
	}
	return l
}

// check also reads each lock from the cluster, and retries until ctx ends.
func (all holders) check(ctx context.Context) Losses {
	held := make([]bool, len(all))
	errs := make([]error, len(all))
	var wg sync.WaitGroup
	for i, h := range all {
		wg.Go(func() {
			errs[i] = retry(ctx, func() (err error) { held[i], err = h.stillHeld(ctx); return err })
		})
	}
	wg.Wait()
	l := all.reported()
	for i := range all {
		if errs[i] != nil {
			l.Unchecked++
		} else if !held[i] {
			l.Gone++
		}
	}
	return l
}
