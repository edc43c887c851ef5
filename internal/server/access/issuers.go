package access

import "context"

// FetchKeys starts to load the keys of the issuers, and keeps them current until Close. Before this call, the Control
// contacts no issuer and accepts no JWT. Unless dir is empty, it saves the keys there, and begins with those of an
// earlier run. The parent of dir must exist. FetchKeys must be called at most once.
func (c *Control) FetchKeys(dir string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.fetchesKeys = true
	c.keysDir = dir
	for _, f := range c.fetchers {
		c.startFetcher(f)
	}
}

// StaleIssuers returns the number of issuers whose keys could not be updated at the last try. It does not block.
func (c *Control) StaleIssuers() int {
	count := 0
	for _, from := range c.Policy().issuers {
		if from.fetcher.stale.Load() {
			count++
		}
	}
	return count
}

// assignFetchers gives each issuer of a new policy a fetcher, and stops the fetchers that are no longer needed. The
// caller holds mu.
func (c *Control) assignFetchers(policy *Policy) {
	needed := map[keyLocation]*keyFetcher{}
	for _, from := range policy.issuers {
		from.fetcher = c.fetchers[from.location]
		if from.fetcher == nil {
			from.fetcher = c.newFetcher(from)
		}
		needed[from.location] = from.fetcher
	}
	for location, f := range c.fetchers {
		if needed[location] == nil && c.fetchesKeys {
			f.stop()
		}
	}
	c.fetchers = needed
}

func (c *Control) newFetcher(from *issuer) *keyFetcher {
	f := &keyFetcher{location: from.location, log: c.cfg.Logger.With("issuer", from.name), onChange: c.reauthenticate,
		wanted: make(chan struct{}, 1)}
	if c.fetchesKeys {
		c.startFetcher(f)
	}
	return f
}

func (c *Control) startFetcher(f *keyFetcher) {
	if c.keysDir != "" {
		f.restore(c.keysDir)
	}
	ctx, stop := context.WithCancel(c.life)
	f.stop = stop
	c.wg.Go(func() { f.run(ctx) })
}

// reauthenticate replaces the policy with a copy. Callers then authenticate again, which ends the streams whose key has
// been withdrawn.
func (c *Control) reauthenticate() {
	c.mu.Lock()
	c.policy.Store(c.Policy().clone())
	c.mu.Unlock()
	c.notify()
}
