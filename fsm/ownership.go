package fsm

// Owned reports whether an identity may renew or release the target of a [Touch] or [Release]: the
// hold or ticket must exist and be charged to that identity or to no account.
//
// Owned also returns true for an unknown attempt, whose acquire may still be in flight. This is
// safe because only the client knows its own ID. Tokens, however, are not secret: any client that
// finds the semaphore held receives the token and can guess the next one. Owned therefore returns
// false for an unknown token.
//
// A hold's account never changes, so the result remains valid provided that the leader's state
// includes everything that has been reported to clients. Owned takes O(log n) and does not
// allocate.
func (m *Machine) Owned(c *Command, identity string) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	s, held := m.state.semaphores.get(c.Name)
	if c.Token == 0 && c.Attempt.Seq != 0 {
		if t := m.state.tickets.byAttempt[idOf(c.Attempt)]; t != nil {
			return t.account.belongsTo(identity)
		}
		if held {
			if h := m.state.findAttempt(s, c.Attempt); h != nil {
				return h.account.belongsTo(identity)
			}
		}
		return true
	}
	if !held {
		return false
	}
	h := s.find(c.Token)
	return h != nil && h.account.belongsTo(identity)
}

// belongsTo reports whether a is the identity's account. A nil account belongs to every identity.
func (a *account) belongsTo(identity string) bool { return a == nil || a.identity == identity }
