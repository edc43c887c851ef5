package access

import (
	"sync"
	"time"

	"github.com/semanode/sema"
)

// clientRetention is the minimum time for which a node remembers that an identity used a client ID.
// The maximum is twice as long. The state machine remembers clients for the same period.
const clientRetention = time.Hour

// clientSet holds the client IDs of an identity that has a limit on them. Like the state machine, it
// keeps two generations. Each request moves its client into the current generation. After each
// clientRetention, the previous generation is dropped and the current one replaces it.
//
// The limit applies to both generations together. Otherwise every generation could admit a full set of
// new clients in addition to the known ones that are still active.
type clientSet struct {
	mu                sync.Mutex
	current, previous map[sema.ClientID]struct{}
	rotateAt          time.Time
}

// Client enforces the identity's limit on distinct clients. If the client is already known, or the
// limit allows one more, Client remembers it and returns nil. Otherwise it returns a
// [sema.LimitError]. The zero client ID denotes a request without a client and is always allowed.
func (c *Control) Client(id *Identity, client sema.ClientID) error {
	if id.limits.Clients == 0 || client.IsZero() {
		return nil
	}
	now := time.Now()
	set := c.clients.get(id.name, func() *clientSet {
		if !c.Policy().countsClients(id.name) {
			return nil
		}
		return &clientSet{current: map[sema.ClientID]struct{}{}, rotateAt: now.Add(clientRetention)}
	})
	if set == nil { // the limit was just removed, so a new set would never be dropped
		return nil
	}
	return set.admit(id, client, now)
}

func (p *Policy) countsClients(name string) bool {
	id := p.identities[name]
	return id != nil && id.limits.Clients > 0
}

func (set *clientSet) admit(id *Identity, client sema.ClientID, now time.Time) error {
	set.mu.Lock()
	defer set.mu.Unlock()
	set.rotate(now)
	if _, inCurrent := set.current[client]; inCurrent {
		return nil
	}
	if _, inPrevious := set.previous[client]; inPrevious {
		delete(set.previous, client)
	} else if uint64(len(set.current)+len(set.previous)) >= uint64(id.limits.Clients) {
		return set.limitError(id, now)
	}
	set.current[client] = struct{}{}
	return nil
}

// rotate starts a new generation if one is due. The caller holds mu.
func (set *clientSet) rotate(now time.Time) {
	late := now.Sub(set.rotateAt)
	if late < 0 {
		return
	}
	set.previous = set.current
	set.current = map[sema.ClientID]struct{}{}
	if late >= clientRetention { // long enough for two rotations
		set.previous = nil
	}
	set.rotateAt = set.rotateAt.Add(late.Truncate(clientRetention) + clientRetention)
}

// limitError returns the error for a new client beyond the limit. Its RetryAfter is the time until a
// generation with clients is dropped. The caller holds mu.
func (set *clientSet) limitError(id *Identity, now time.Time) error {
	wait := set.rotateAt.Sub(now)
	if len(set.previous) == 0 {
		wait += clientRetention
	}
	return &sema.LimitError{Of: "clients for identity " + id.name, Most: uint64(id.limits.Clients),
		RetryAfter: (wait + time.Second - 1).Truncate(time.Second)}
}
