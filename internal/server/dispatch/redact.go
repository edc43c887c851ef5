package dispatch

import (
	"slices"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/server/access"
	"github.com/semanode/sema/internal/wire"
)

// SomebodyElse replaces the owner of a lock in responses to callers that may not read its name.
const SomebodyElse = "somebody else"

// mayRead reports whether the caller may learn who holds a name. For the empty name, it reports whether
// the caller may read every name.
func (c *Caller) mayRead(name string) bool {
	if c.d.cfg.Access == nil {
		return true
	}
	auth := c.identifyOnce() // a JWT that expires during a request must not alter its response
	return auth.err == nil && auth.id.Has(access.Read, name)
}

// redact removes the identity of another holder or waiter from the response to an acquire, unless the
// caller may read the name that the response describes. That can be any name of a multi-lock. It keeps
// the lock's times: clients need them, and could find them by polling.
func (c *Caller) redact(info *sema.Info) {
	switch {
	case info.Status == sema.Acquired: // the caller's own lock
	case info.Token == 0 && info.Owner == "" && !info.HasDetails(): // nothing to remove
	case c.mayRead(info.Name):
		c.hideNames(info)
	default:
		info.Owner = SomebodyElse
		info.Token = 0
		info.SetSharing(sema.Sharing{}) // the fence contains tokens
		info.SetPermitUsage(0, 0)
		info.SetCutoff(sema.Cutoff{})
		info.SetLimit(withoutOwner(info.Limit()))
		if isLockName(info.WaitingFor()) {
			info.SetWaitingFor(sema.HiddenName)
		}
	}
}

// isLockName reports whether a reservation waits for a name, which may need to be hidden. A pause is no secret.
func isLockName(waitingFor string) bool { return waitingFor != "" && waitingFor != sema.PausedName }

// redactPlace redacts a waiter's queue position.
func (c *Caller) redactPlace(p *sema.Place) {
	c.redact(&p.Holder)
	if p.Deadlock != nil {
		p.Deadlock = &c.redactDeadlocks([]sema.Deadlock{*p.Deadlock})[0]
	}
}

// redactTaken redacts a lock that the caller has force-released or revoked. The token stays, because the
// caller sent it.
func (c *Caller) redactTaken(info *sema.Info) {
	c.hideNames(info)
	if info.Token == 0 || c.mayRead(info.Name) {
		return
	}
	if info.Owner != "" {
		info.Owner = SomebodyElse
	}
	if s := info.Sharing(); s.Fence != "" { // it contains the tokens of other holders
		s.Fence = ""
		info.SetSharing(s)
	}
}

// hideNames replaces the other names of a multi-lock that the caller may not read by [sema.HiddenName].
func (c *Caller) hideNames(info *sema.Info) {
	if !info.HasDetails() || c.d.cfg.Access == nil {
		return
	}
	if name := info.WaitingFor(); isLockName(name) && !c.mayRead(name) {
		info.SetWaitingFor(sema.HiddenName)
	}
	s := info.Sharing()
	if readable := c.readableParts(s.Also); readable != s.Also {
		s.Also = readable
		s.AlsoSlots = ""
		s.AlsoFences = ""
		info.SetSharing(s)
	}
}

// readableParts returns the parts with [sema.HiddenName] in place of each one that the caller may not read.
func (c *Caller) readableParts(all sema.Parts) sema.Parts {
	parts := slices.Collect(all.All())
	for i := range parts {
		if !c.mayRead(parts[i].Name) {
			parts[i] = sema.Part{Name: sema.HiddenName}
		}
	}
	return sema.NewParts(parts...)
}

// hideWaiterNames is like hideNames for the queue of a readable name.
func (c *Caller) hideWaiterNames(queue []sema.Ticket) {
	for i, t := range queue {
		if t.Also.Len() > 0 {
			queue[i].Also = c.readableParts(t.Also)
		}
	}
}

// hideAllNames is like hideNames for the holders and reservations of readable names.
func (c *Caller) hideAllNames(holders []sema.Info, reservations []sema.Reservation) {
	for i := range holders {
		c.hideNames(&holders[i])
	}
	for i := range reservations {
		if r := &reservations[i]; isLockName(r.WaitingFor) && !c.mayRead(r.WaitingFor) {
			r.WaitingFor = sema.HiddenName
		}
	}
}

// redactChange is like hideNames for a watch message. It returns the shared message itself unless that
// mentions a multi-lock and the caller may read only some names.
func (c *Caller) redactChange(encoded wire.EncodedChange) wire.EncodedChange {
	if c.mayRead("") || !wire.MentionsOtherNames(encoded) {
		return encoded
	}
	change := wire.ChangeFromWire(wire.DecodeChange(encoded))
	for _, s := range change.Semaphores {
		c.hideAllNames(s.Holders, s.Reservations)
		c.hideWaiterNames(s.Line)
	}
	for i := range change.Ended {
		c.hideNames(&change.Ended[i].Info)
	}
	return wire.AppendChange(nil, change)
}
