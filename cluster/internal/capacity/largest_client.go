package capacity

import (
	"context"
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
func (lc *largestClient) matches(c *fsm.Command) bool {
	if c.Account != nil {
		return c.Account.Identity == lc.Identity
	}
	return lc.Identity == "" && c.Attempt.Client == lc.Client && !lc.Client.IsZero()
}

// String describes the client to an operator.
func (lc *largestClient) String() string {
	switch {
	case lc.Identity != "":
		return lc.Identity
	case lc.Prefix != "":
		return fmt.Sprintf("owner %q with name prefix %q", lc.Owner, lc.Prefix)
	case lc.Owner == "":
		return "short-lived clients"
	}
	return fmt.Sprintf("owner %q", lc.Owner)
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

// LargestShare returns the percentage of the state that the largest client uses, or zero while the state is small.
func (t *Tracker) LargestShare() int {
	if largest := t.largest.Load(); largest != nil {
		return largest.share
	}
	return 0
}

// WatchClients tracks the client that uses the most state memory, until ctx is done. Only the leader
// runs it.
func (t *Tracker) WatchClients(ctx context.Context) {
	defer t.largest.Store(nil)
	next := time.NewTimer(0)
	defer next.Stop()
	var measuredAt time.Time
	var measuredSize uint64 // the size of the state at measuredAt
	for {
		select {
		case <-ctx.Done():
			return
		case <-next.C:
		}
		size := t.machine.Bytes()
		limit := t.maxState.Load()
		previous := t.largest.Load()
		took := time.Duration(0)
		switch {
		case limit == 0 || size < limit/100*largestClientMinPercent:
			t.largest.Store(nil)
		case previous == nil || previous.capped || max(size, measuredSize)-min(size, measuredSize) > limit/64 ||
			time.Since(measuredAt) > largestClientMaxAge:
			measuredAt = time.Now()
			measuredSize = size
			users, err := t.machine.Users(ctx, 1)
			if err != nil || len(users) == 0 {
				break
			}
			took = time.Since(measuredAt)
			client := &largestClient{User: users[0], share: min(int(100*users[0].Bytes/max(size, 1)), 100)}
			client.capped = client.Bytes >= limit/2 && (client.Identity != "" || !client.Client.IsZero())
			t.largest.Store(client)
			if client.capped && (previous == nil || !previous.capped) {
				t.log.Warn("one client uses half of the memory for locks: rejecting its new acquires until it releases some",
					"who", client.String(), "share", client.share)
			}
		}
		next.Reset(max(PollPeriod, largestClientPauseFactor*took))
	}
}
