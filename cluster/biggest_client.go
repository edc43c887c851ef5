package cluster

import (
	"fmt"
	"time"

	"github.com/semanode/sema/fsm"
)

// biggestClient is the client that takes most of the state's memory, as of the last time that this was measured.
type biggestClient struct {
	fsm.User
	share  int  // of the state, in percent
	capped bool // it has half of what the state may take, and gets no more
}

// matches reports whether a command comes from this client.
func (b *biggestClient) matches(c *fsm.Command) bool {
	if c.Account != nil {
		return c.Account.Identity == b.Identity
	}
	return b.Identity == "" && c.Attempt.Client == b.Client && !b.Client.IsZero()
}

// String describes the client to an operator.
func (b *biggestClient) String() string {
	switch {
	case b.Identity != "":
		return b.Identity
	case b.Prefix != "":
		return fmt.Sprintf("owner %q with name prefix %q", b.Owner, b.Prefix)
	case b.Owner == "":
		return "short-lived clients"
	}
	return fmt.Sprintf("owner %q", b.Owner)
}

const (
	// biggestClientMinPercent is how full the state must be, in percent, for its biggest client to matter.
	biggestClientMinPercent = 45
	// biggestClientPauseFactor limits the cost: after each search the leader pauses for so many times as long as the search took.
	biggestClientPauseFactor = 10
	// biggestClientMaxAge is how long a result counts if the size of the state has hardly changed.
	biggestClientMaxAge = time.Minute
)

// watchUsers keeps track of which client takes most of the state, while this node leads.
func (l *leader) watchUsers() {
	n := l.node
	defer n.room.biggest.Store(nil)
	next := time.NewTimer(0)
	defer next.Stop()
	var measuredAt time.Time
	var measuredSize uint64 // the size of the state at that time
	for {
		select {
		case <-l.ctx.Done():
			return
		case <-next.C:
		}
		now, most := n.machine.Bytes(), n.room.maxState.Load()
		was := n.room.biggest.Load()
		took := time.Duration(0)
		switch {
		case most == 0 || now < most/100*biggestClientMinPercent:
			n.room.biggest.Store(nil)
		case was == nil || was.capped || max(now, measuredSize)-min(now, measuredSize) > most/64 || time.Since(measuredAt) > biggestClientMaxAge:
			measuredAt, measuredSize = time.Now(), now
			users, err := n.machine.Users(l.ctx, 1)
			if err != nil || len(users) == 0 {
				break
			}
			took = time.Since(measuredAt)
			b := &biggestClient{User: users[0], share: int(100 * users[0].Bytes / max(now, 1))}
			b.share = min(b.share, 100)
			b.capped = b.Bytes >= most/2 && (b.Identity != "" || !b.Client.IsZero())
			n.room.biggest.Store(b)
			if b.capped && (was == nil || !was.capped) {
				n.log.Warn("one client uses half of the memory for locks: rejecting its new acquires until it releases some", "who", b.String(), "share", b.share)
			}
		}
		next.Reset(max(askMembersPeriod, biggestClientPauseFactor*took))
	}
}
