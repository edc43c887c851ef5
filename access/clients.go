package access

import (
	"sync"
	"time"

	"github.com/semanode/sema"
)

// ClientRetention is the minimum time for which a node remembers that an identity used a client ID.
// The maximum is twice as long. The state machine remembers clients for the same period.
const ClientRetention = time.Hour

// clientSet holds the client IDs of an identity that has a limit on them. Like the state machine, it
// keeps two generations. Each request moves its client into the current generation. After each
// [ClientRetention], the previous generation is dropped and the current one replaces it.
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
	known := c.clients.get(id.name, func() *clientSet {
		if !c.Policy().countsClients(id.name) {
			return nil
		}
		return &clientSet{current: map[sema.ClientID]struct{}{}, rotateAt: now.Add(ClientRetention)}
	})
	if known == nil { // the limit was just removed, so a new set would never be dropped
		return nil
	}
	return known.admit(id, client, now)
}

func (p *Policy) countsClients(name string) bool {
	id := p.identities[name]
	return id != nil && id.limits.Clients > 0
}

func (known *clientSet) admit(id *Identity, client sema.ClientID, now time.Time) error {
	known.mu.Lock()
	defer known.mu.Unlock()
	known.rotate(now)
	if _, young := known.current[client]; young {
		return nil
	}
	if _, old := known.previous[client]; old {
		delete(known.previous, client)
	} else if uint64(len(known.current)+len(known.previous)) >= uint64(id.limits.Clients) {
		return known.limitError(id, now)
	}
	known.current[client] = struct{}{}
	return nil
}

// rotate starts a new generation if one is due. The caller holds mu.
func (known *clientSet) rotate(now time.Time) {
	late := now.Sub(known.rotateAt)
	if late < 0 {
		return
	}
	known.previous, known.current = known.current, map[sema.ClientID]struct{}{}
	if late >= ClientRetention { // long enough for two rotations
		known.previous = nil
	}
	known.rotateAt = known.rotateAt.Add(late.Truncate(ClientRetention) + ClientRetention)
}

// limitError returns the error for a new client beyond the limit. Its RetryAfter is the time until a
// generation with clients is dropped. The caller holds mu.
func (known *clientSet) limitError(id *Identity, now time.Time) error {
	wait := known.rotateAt.Sub(now)
	if len(known.previous) == 0 {
		wait += ClientRetention
	}
	return &sema.LimitError{Of: "clients for identity " + id.name, Most: uint64(id.limits.Clients), RetryAfter: (wait + time.Second - 1).Truncate(time.Second)}
}
