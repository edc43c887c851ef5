package cluster

import (
	"fmt"
	"time"

	"github.com/semanode/sema/fsm"
)

// largestClient is the client that used the most state memory at the last measurement.
type biggestClient struct {
	fsm.User
	share  int  // percentage of the state
	capped bool // it uses half of the state limit, so its new acquires are rejected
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
	// largestClientMinPercent is the percentage of the state limit below which clients are not
	// measured.
	biggestClientMinPercent = 45
	// largestClientPauseFactor bounds the cost of measuring: the pause after a scan is this multiple of
	// its duration.
	biggestClientPauseFactor = 10
	// largestClientMaxAge is how long a measurement stays valid if the size of the state has barely
	// changed.
	biggestClientMaxAge = time.Minute
)

// WatchClients tracks the client that uses the most state memory, until ctx is done. Only the leader
// runs it.
func (l *leader) watchUsers() {
	n := l.node
	defer n.room.biggest.Store(nil)
	next := time.NewTimer(0)
	defer next.Stop()
	var measuredAt time.Time
	var measuredSize uint64 // the size of the state at measuredAt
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
