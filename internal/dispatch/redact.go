package dispatch

import (
	"github.com/semanode/sema"
	"github.com/semanode/sema/access"
)

// SomebodyElse replaces the owner of a lock in responses to callers that may not read its name.
const SomebodyElse = "somebody else"

// mayRead reports whether the caller may learn who holds a name.
func (c *Caller) mayRead(name string) bool {
	if c.d.cfg.Access == nil {
		return true
	}
	auth := c.authenticate()
	return auth.err == nil && auth.id.Has(access.Read, name)
}

// redact removes the identity of another holder from the response to an acquire, unless the caller
// may read the name. It keeps the lock's times: clients need them, and could find them by polling.
func (c *Caller) redact(name string, info *sema.Info) {
	if info.Token != 0 && info.Status != sema.Acquired && !c.mayRead(name) {
		info.Owner, info.Token = SomebodyElse, 0
		info.SetSharing(sema.Sharing{}) // the fence contains tokens
		info.SetPermitUsage(0, 0)
	}
}
