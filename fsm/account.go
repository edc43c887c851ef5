package fsm

import (
	"github.com/semanode/sema"
)

// maxIdentityBytes limits the length of an identity, so that [MaxCommands] of the largest commands fit
// in a batch.
const maxIdentityBytes = 64

// Account identifies whose quotas an acquire is charged to, and carries those quotas. They come
// from the node that the client is connected to and are part of the command, so that all nodes
// reach the same result even if their access files differ. A limit of zero means no limit. An
// Account must not be modified once it is part of a command.
type Account struct {
	Identity string // 1 to 64 bytes
	Holds    uint32 // the identity's holds plus tickets, because a ticket becomes a hold without another request
	Tickets  uint32 // the identity's tickets
	AllHolds uint32 // holds in the whole cluster
	AllNames uint32 // held names in the whole cluster
}

// accounts holds the usage of each identity that has holds or tickets. Each hold and ticket points to
// its account.
type accounts map[string]*account

type account struct {
	identity       string
	holds, tickets int
}

// name returns the identity, or "" if a is nil.
func (a *account) name() string {
	if a == nil {
		return ""
	}
	return a.identity
}

// account returns an identity's account, or nil for "". A new account is not stored until it is passed
// to add.
func (as accounts) account(identity string) *account {
	if identity == "" {
		return nil
	}
	if a := as[identity]; a != nil {
		return a
	}
	return &account{identity: identity}
}

// add adjusts the usage of a, which may be nil. It removes an account that is no longer used.
func (as accounts) add(a *account, holds, tickets int) {
	if a == nil {
		return
	}
	a.holds += holds
	a.tickets += tickets
	if a.holds == 0 && a.tickets == 0 {
		delete(as, a.identity)
	} else {
		as[a.identity] = a
	}
}

// accountOf returns the account that a command is charged to, or nil.
func (st *state) accountOf(c *Command) *account {
	if c.Account == nil {
		return nil
	}
	return st.accounts.account(c.Account.Identity)
}

// checkHoldQuota returns an error if another hold would exceed a quota of the command.
func (st *state) checkHoldQuota(c *Command, newName bool) error {
	a := c.Account
	if a == nil {
		return nil
	}
	if err := st.checkIdentityQuota(a); err != nil {
		return err
	}
	switch {
	case st.atHoldLimit(a):
		return &sema.LimitError{Of: "locks in the cluster", Most: uint64(a.AllHolds)}
	case newName && a.AllNames != 0 && st.semaphores.len() >= int(a.AllNames):
		return &sema.LimitError{Of: "locked names in the cluster", Most: uint64(a.AllNames)}
	}
	return nil
}

// atHoldLimit reports whether the cluster-wide quota of holds is reached.
func (st *state) atHoldLimit(a *Account) bool {
	return a.AllHolds != 0 && uint64(st.allHolds()) >= uint64(a.AllHolds)
}

// allHolds returns the number of holds plus the waiters that can be granted without a hold ending for
// each. For example, one writer's release can admit ten thousand readers.
func (st *state) allHolds() int { return st.held + st.tickets.nonExclusive }

// checkTicketQuota returns an error if another ticket would exceed a quota of the command. A ticket for
// an exclusive lock does not count toward the cluster-wide quotas, because it is granted only when
// another hold ends.
func (st *state) checkTicketQuota(c *Command) error {
	a := c.Account
	if a == nil {
		return nil
	}
	if own := st.accounts[a.Identity]; own != nil && a.Tickets != 0 && own.tickets >= int(a.Tickets) {
		return &sema.LimitError{Of: "waiters for identity " + a.Identity, Most: uint64(a.Tickets)}
	}
	if c.Terms != nil && !c.Terms.Exclusive() && st.atHoldLimit(a) {
		return &sema.LimitError{Of: "locks in the cluster", Most: uint64(a.AllHolds)}
	}
	return st.checkIdentityQuota(a)
}

func (st *state) checkIdentityQuota(a *Account) error {
	if own := st.accounts[a.Identity]; own != nil && a.Holds != 0 && own.holds+own.tickets >= int(a.Holds) {
		return &sema.LimitError{Of: "locks and waiters for identity " + a.Identity, Most: uint64(a.Holds)}
	}
	return nil
}

// Usage holds the counts that quotas apply to.
type Usage struct{ Holds, Tickets int }

// Usage returns an identity's usage in the local state.
func (m *Machine) Usage(identity string) Usage {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if a := m.state.accounts[identity]; a != nil {
		return Usage{a.holds, a.tickets}
	}
	return Usage{}
}

// AllHolds returns the count in the local state that [Account.AllHolds] limits: all holds, plus the
// waiters that could be granted without any hold ending.
func (m *Machine) AllHolds() int {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.state.allHolds()
}

// Total returns the usage of all clients together in the local state.
func (m *Machine) Total() Usage {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return Usage{m.state.held, m.state.tickets.byNumber.Len()}
}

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
