package wire

import (
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/semanode/sema"
)

// legacyPollHolders is the number of holders that AwaitFree of release aff331e requests. Later versions of AwaitFree
// request fewer.
const legacyPollHolders = 1000

// maxSkew is the most that [LegacyPolls] adds to a time.
const maxSkew = time.Millisecond

// LegacyPolls keeps AwaitFree of release aff331e from reporting a reserved name, or a lock without a TTL, as free.
//
// That client polls the name and treats it as free once the latest UpdatedAt has stayed the same for a whole Timeout.
// Neither kind of name is ever renewed, and Timeout cannot be raised, because later clients recognize a lock without a
// TTL by its Timeout of 0. LegacyPolls therefore adds a different number of nanoseconds to UpdatedAt in each response.
// Any other client that sends the same request gets a display time that is at most maxSkew late for each node on the
// way.
//
// The zero value is ready to use. It is safe for concurrent use.
type LegacyPolls struct{ count atomic.Uint64 }

// Adjust changes got if req could be such a poll and the name cannot become free by expiring.
func (p *LegacyPolls) Adjust(req sema.GetRequest, got *sema.GetResult) {
	reserved := got.Reserved > 0 || got.Info.WaitingFor() != ""
	if req != (sema.GetRequest{Name: req.Name, Holders: legacyPollHolders}) {
		return
	}
	if !reserved && !NeverExpires(got.Info) {
		return
	}
	p.count.CompareAndSwap(0, uint64(rand.N(maxSkew))) // nodes start at different counts, as a client may switch nodes
	skew := 1 + time.Duration(p.count.Add(1)%uint64(maxSkew))
	if got.Info.UpdatedAt.IsZero() { // the name has no holder
		got.Info.UpdatedAt = got.Info.CreatedAt
	}
	got.Info.UpdatedAt = got.Info.UpdatedAt.Add(skew)
	for i := range got.Holders {
		got.Holders[i].UpdatedAt = got.Holders[i].UpdatedAt.Add(skew)
	}
}
