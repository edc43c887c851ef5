package access

import (
	"context"
	"maps"
	"slices"
)

const (
	ClientRetention = clientRetention
	MaxFileBytes    = maxFileBytes
)

var ParseHash = parseHash

// Clients returns how many clients of an identity are remembered, and how many identities have any.
func (c *Control) Clients(name string) (of, identities int) {
	c.clients.mu.Lock()
	defer c.clients.mu.Unlock()
	if known := c.clients.byName[name]; known != nil {
		known.mu.Lock()
		defer known.mu.Unlock()
		of = len(known.current) + len(known.previous)
	}
	return of, len(c.clients.byName)
}

// AfterRejection returns what remains of a policy if a Control rejects the given file, or p if the file is valid.
func AfterRejection(p *Policy, file string) *Policy {
	if _, listed, err := parseWithCredentials([]byte(file)); err != nil && listed != nil {
		p, _ = p.retaining(listed)
	}
	return p
}

// DownloadKeys makes one request for an issuer's keys.
func DownloadKeys(ctx context.Context, url, caFile, tokenFile string) ([]byte, error) {
	return keyLocation{keys: url, caFile: caFile, tokenFile: tokenFile}.read(ctx)
}

// KeyIDs returns the sorted IDs of the usable keys in a key set.
func KeyIDs(data string) ([]string, error) {
	keys, err := parseKeySet([]byte(data))
	return slices.Sorted(maps.Keys(keys)), err
}

// HasSubject reports whether an identity has a subject of the issuer with this URL.
func (p *Policy) HasSubject(url, subject string) bool {
	return p.bySubject[jwtSubject{url, subject}] != nil
}
