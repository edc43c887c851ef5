package access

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
