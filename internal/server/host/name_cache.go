package host

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"sync"
	"time"
)

const (
	// cachedLookupWait is how long a lookup may delay dials to a name whose previous addresses are cached.
	cachedLookupWait = 500 * time.Millisecond
	// lookupTimeout limits a lookup. It allows for the resolver's own retries and search domains.
	lookupTimeout = 30 * time.Second
	// deletedAfter is how long DNS must report that a name does not exist before the name counts as deleted. A server
	// that has not loaded its records yet reports the same.
	deletedAfter = time.Minute
	// maxNames limits the number of cached names. Clusters have far fewer members.
	maxNames = 1000
)

// A nameCache resolves host names. If a lookup fails or is slow, it returns the last known addresses, so that nodes can
// reconnect during a DNS outage. A lookup outlives its callers, because slow DNS would otherwise never update the cache.
//
// It runs at most one goroutine for each name, and close waits for them.
type nameCache struct {
	lookup  func(ctx context.Context, host string) ([]string, error)
	lookups sync.WaitGroup

	mu     sync.Mutex
	names  map[string]*cachedName
	closed bool
}

// cachedName is guarded by nameCache.mu.
type cachedName struct {
	addrs        []string    // the result of the last successful lookup
	missingSince time.Time   // when DNS first reported since then that the name does not exist, or zero
	deleted      bool        // it has reported the same again after deletedAfter
	pending      *nameLookup // nil if no lookup is running
}

type nameLookup struct {
	began  time.Time
	cancel context.CancelFunc
	done   chan struct{} // closed once addrs and err are set
	addrs  []string
	err    error
}

func newNameCache(lookup func(ctx context.Context, host string) ([]string, error)) *nameCache {
	return &nameCache{lookup: lookup, names: map[string]*cachedName{}}
}

// resolve returns the addresses of a host. The caller must not modify them.
func (c *nameCache) resolve(ctx context.Context, host string) ([]string, error) {
	known, lookup, err := c.startLookup(host)
	if err != nil {
		return nil, err
	}
	var slow <-chan time.Time
	if known != nil {
		slow = time.After(cachedLookupWait - time.Since(lookup.began))
	}
	select {
	case <-slow:
		return known, nil
	case <-ctx.Done():
		return nil, fmt.Errorf("lookup %s: %w", host, ctx.Err())
	case <-lookup.done:
	}
	if lookup.err != nil && known != nil {
		return known, nil
	}
	return lookup.addrs, lookup.err
}

// startLookup returns the cached addresses of a host and its running lookup, which it starts if there is none.
func (c *nameCache) startLookup(host string) (known []string, _ *nameLookup, _ error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return nil, nil, net.ErrClosed
	}
	name := c.names[host]
	if name == nil {
		if len(c.names) >= maxNames {
			maps.DeleteFunc(c.names, func(_ string, name *cachedName) bool { return name.pending == nil })
		}
		name = new(cachedName)
		c.names[host] = name
	}
	if name.pending == nil {
		ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
		name.pending = &nameLookup{began: time.Now(), cancel: cancel, done: make(chan struct{})}
		c.lookups.Go(func() {
			defer cancel()
			addrs, err := c.lookup(ctx, host)
			if err == nil && len(addrs) == 0 {
				err = &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
			}
			c.finishLookup(name, addrs, err)
		})
	}
	return name.addrs, name.pending, nil
}

// finishLookup records the result of a name's pending lookup.
func (c *nameCache) finishLookup(name *cachedName, addrs []string, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	name.pending.addrs = addrs
	name.pending.err = err
	close(name.pending.done)
	name.pending = nil
	dnsErr, ok := errors.AsType[*net.DNSError](err)
	notFound := ok && dnsErr.IsNotFound
	switch {
	case err == nil:
		*name = cachedName{addrs: addrs}
	case !notFound:
	case name.missingSince.IsZero():
		name.missingSince = time.Now()
	default:
		name.deleted = time.Since(name.missingSince) >= deletedAfter
	}
}

// forgetIfDeleted is called when none of a host's addresses responds. If its name was deleted too, the host is gone, and
// its addresses may be assigned to other machines.
func (c *nameCache) forgetIfDeleted(host string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if name := c.names[host]; name != nil && name.deleted {
		name.addrs = nil
	}
}

// close cancels the running lookups and waits for them. Later calls of resolve fail.
func (c *nameCache) close() {
	c.mu.Lock()
	c.closed = true
	for _, name := range c.names {
		if name.pending != nil {
			name.pending.cancel()
		}
	}
	c.mu.Unlock()
	c.lookups.Wait()
}
