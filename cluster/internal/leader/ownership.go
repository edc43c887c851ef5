package leader

import (
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/wire"
)

// restrictToOwn prevents a caller from renewing or releasing another identity's lock, and reports whether the command
// tried to. by is nil for unrestricted callers: access control is off, or the call comes from this process.
//
// A restricted command is changed to name no lock but still goes through the log. If checkTerm then succeeds, the
// caller gets the response for a lock that has ended. A response from memory could be wrong, because another leader
// may have granted that lock to the caller in the meantime.
func (l *Leader) restrictToOwn(c *fsm.Command, by *wire.Account) (restricted bool) {
	if by == nil || l.env.Machine.Owned(c, by.Identity) {
		return false
	}
	c.Token = 0
	c.Attempt.Seq = 0
	return true
}

// checkTerm returns nil if no other node has led since this term began. In that case the local state included every
// grant that a client had received before the call arrived. Otherwise the caller may own the lock by now.
func (l *Leader) checkTerm() error {
	if l.raft.CurrentTerm() != l.term {
		return l.env.NotLeader()
	}
	return nil
}
