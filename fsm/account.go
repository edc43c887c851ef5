package fsm

import (
	"iter"

	"github.com/semanode/sema"
)

// maxIdentityBytes limits the length of an identity, so that [MaxCommands] of the largest commands fit
// in a batch.
const maxIdentityBytes = 64

// Account identifies whose quotas an acquire is charged to, and carries those quotas. They come
// from the node that the client is connected to and are part of the command, so that all nodes
// reach the same result even if their access files differ. A limit of zero means no limit. Each name
// of a multi-lock counts. An Account must not be modified once it is part of a command.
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

// checkHoldQuota returns an error if holds on the given number of names, of which newNames are not in use,
// would exceed a quota of the command.
func (st *state) checkHoldQuota(c *Command, names, newNames int) error {
	a := c.Account
	if a == nil {
		return nil
	}
	if err := st.checkIdentityQuota(a, names); err != nil {
		return err
	}
	return st.checkClusterQuota(a, names, newNames)
}

// checkTicketQuota is like checkHoldQuota for a ticket.
func (st *state) checkTicketQuota(c *Command, names, newNames int) error {
	a := c.Account
	if a == nil {
		return nil
	}
	if exceeds(st.usage(a.Identity).Tickets, names, a.Tickets) {
		return &sema.LimitError{Of: "waiters for identity " + a.Identity, Most: uint64(a.Tickets)}
	}
	if err := st.checkClusterQuota(a, unbackedHolds(c.Terms), newNames); err != nil {
		return err
	}
	return st.checkIdentityQuota(a, names)
}

func (st *state) checkIdentityQuota(a *Account, names int) error {
	if own := st.usage(a.Identity); exceeds(own.Holds+own.Tickets, names, a.Holds) {
		return &sema.LimitError{Of: "locks and waiters for identity " + a.Identity, Most: uint64(a.Holds)}
	}
	return nil
}

func (st *state) checkClusterQuota(a *Account, holds, newNames int) error {
	switch {
	case exceeds(st.allHolds(), holds, a.AllHolds):
		return &sema.LimitError{Of: "locks in the cluster", Most: uint64(a.AllHolds)}
	case exceeds(st.semaphores.used, newNames, a.AllNames):
		return a.NamesError()
	}
	return nil
}

// NamesError returns the error for a command that exceeds AllNames.
func (a *Account) NamesError() error {
	return &sema.LimitError{Of: "locked names in the cluster", Most: uint64(a.AllNames)}
}

// NewLocks iterates over the names on which a command may add a hold or a ticket.
func (c *Command) NewLocks() iter.Seq[string] {
	return func(yield func(string) bool) {
		switch {
		case c.Kind == Swap && !c.Swap.Full:
			for i := range c.Swap.Steps {
				if p := &c.Swap.Steps[i]; p.Creates() && !yield(p.Name) {
					return
				}
			}
		case c.Kind == Acquire && c.Token != NoHold && yield(c.Name):
			for p := range termsOf(c.Terms).Also.All() {
				if !yield(p.Name) {
					return
				}
			}
		}
	}
}

// MaxNewLocks returns the number of names in [Command.NewLocks].
func (c *Command) MaxNewLocks() (n int) {
	for range c.NewLocks() {
		n++
	}
	return n
}

// exceeds reports whether adding to a usage violates a quota, which is 0 if there is none.
func exceeds(used, added int, quota uint32) bool {
	return added > 0 && quota != 0 && int64(used)+int64(added) > int64(quota)
}

// allHolds returns the number of holds plus those that waiters can be granted without a hold ending for
// each. For example, one writer's release can admit ten thousand readers.
func (st *state) allHolds() int { return st.held + st.tickets.unbacked }

// unbackedHolds returns what a waiter with these options adds to allHolds. A waiter for one exclusive lock
// adds nothing, because it is granted only when another hold ends.
func unbackedHolds(t *sema.Terms) int {
	if t == nil {
		return 0
	}
	if t.Exclusive() && !isMulti(t) {
		return 0
	}
	return 1 + t.Also.Len()
}

func (st *state) usage(identity string) Usage {
	if a := st.accounts[identity]; a != nil {
		return Usage{a.holds, a.tickets}
	}
	return Usage{}
}

// Usage holds the counts that quotas apply to.
type Usage struct{ Holds, Tickets int }

// Usage returns an identity's usage in the local state.
func (m *Machine) Usage(identity string) Usage {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.state.usage(identity)
}

// AllHolds returns the count in the local state that [Account.AllHolds] limits: all holds, plus the
// waiters that could be granted without any hold ending.
func (m *Machine) AllHolds() int {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.state.allHolds()
}

// AllNames returns the number of names in the local state that are in use or requested by a waiting multi-lock. It
// also returns how many of the given names are not among them.
func (m *Machine) AllNames(names []string) (counted, added int) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	ss := &m.state.semaphores
	for _, name := range names {
		if _, used := ss.get(name); !used && ss.requested[name] == nil {
			added++
		}
	}
	return ss.used + ss.unreached, added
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
