package cluster

import (
	"fmt"
	"time"

	"github.com/semanode/sema/fsm"
)

// largestClient is the client that used the most state memory at the last measurement.
type largestClient struct {
	fsm.User
	share  int  // percentage of the state
	capped bool // it uses half of the state limit, so its new acquires are rejected
}

// matches reports whether a command comes from this client.
func (b *largestClient) matches(c *fsm.Command) bool {
	if c.Account != nil {
		return c.Account.Identity == b.Identity
	}
	return b.Identity == "" && c.Attempt.Client == b.Client && !b.Client.IsZero()
}

// String describes the client to an operator.
func (b *largestClient) String() string {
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
	largestClientMinPercent = 45
	// largestClientPauseFactor bounds the cost of measuring: the pause after a scan is this multiple of
	// its duration.
	largestClientPauseFactor = 10
	// largestClientMaxAge is how long a measurement stays valid if the size of the state has barely
	// changed.
	largestClientMaxAge = time.Minute
)

// WatchClients tracks the client that uses the most state memory, until ctx is done. Only the leader
// runs it.
func (l *leader) watchClients() {
	n := l.node
	defer n.room.largest.Store(nil)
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
		size, limit := n.machine.Bytes(), n.room.maxState.Load()
		previous := n.room.largest.Load()
		took := time.Duration(0)
		switch {
		case limit == 0 || size < limit/100*largestClientMinPercent:
			n.room.largest.Store(nil)
		case previous == nil || previous.capped || max(size, measuredSize)-min(size, measuredSize) > limit/64 || time.Since(measuredAt) > largestClientMaxAge:
			measuredAt, measuredSize = time.Now(), size
			users, err := n.machine.Users(l.ctx, 1)
			if err != nil || len(users) == 0 {
				break
			}
			took = time.Since(measuredAt)
			b := &largestClient{User: users[0], share: int(100 * users[0].Bytes / max(size, 1))}
			b.share = min(b.share, 100)
			b.capped = b.Bytes >= limit/2 && (b.Identity != "" || !b.Client.IsZero())
			n.room.largest.Store(b)
			if b.capped && (previous == nil || !previous.capped) {
				n.log.Warn("one client uses half of the memory for locks: rejecting its new acquires until it releases some", "who", b.String(), "share", b.share)
			}
		}
		next.Reset(max(pollPeriod, largestClientPauseFactor*took))
	}
}
