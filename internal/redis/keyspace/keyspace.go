// Package keyspace runs Redis commands on Sema locks. A key is a lock name, and its value is the owner.
//
// A command or script runs in the gateway against a guess of its keys: their last known state, or else
// "free". One [Swapper.Swap] then checks every key that the run used and commits its net effect. If the
// check fails, the response holds the true state and the run is repeated. A reply is therefore always
// computed from a state that the cluster confirmed during the call.
//
// The commands of a connection take effect in order. Consecutive ones share a swap, which is atomic, and a
// [Session] sends a swap only when all of its earlier ones have been applied or no longer can be. After an
// unknown outcome, it reuses the attempt for a read, so that a late copy of the write has no effect.
package keyspace

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/semanode/sema/internal/client/session"
	"github.com/semanode/sema/internal/lib/telemetry/ratelimit"
	"github.com/semanode/sema/internal/wire"
)

// warningInterval is the minimum time between two warnings of one kind.
const warningInterval = time.Minute

// Swapper is the part of [wire.LockAPI] that a [Keyspace] needs.
type Swapper interface {
	Swap(ctx context.Context, req wire.SwapRequest) (wire.SwapResult, error)
}

// Keyspace holds what the sessions of a gateway share. It is safe for concurrent use.
type Keyspace struct {
	swapper       Swapper
	attempts      session.Allocator
	allowPlainSet bool
	guesses       guesses

	log                                         *slog.Logger
	keyWarnings, identityWarnings, dropWarnings *ratelimit.Limiter

	mu            sync.Mutex
	loggedUnknown commandSet // guarded by mu
}

// New returns a Keyspace. Unless allowPlainSet is true, it rejects a SET or MSET that creates a key without a
// condition or an earlier read, which is how a cache would be used.
func New(swapper Swapper, allowPlainSet bool, log *slog.Logger) *Keyspace {
	return &Keyspace{swapper: swapper, attempts: session.NewAllocator(), allowPlainSet: allowPlainSet, log: log,
		keyWarnings: ratelimit.New(warningInterval, 1), identityWarnings: ratelimit.New(warningInterval, 1),
		dropWarnings: ratelimit.New(warningInterval, 1)}
}

// BeginAttempt opens an attempt for a swap outside a session. A gateway uses one client ID for all of its swaps, because
// each ID counts against the quota of its identity.
func (k *Keyspace) BeginAttempt() session.OpenAttempt { return k.attempts.Begin() }

// warn logs the mistakes of a finished job that its library is likely to hide.
func (k *Keyspace) warn(job *Job) {
	if errors.Is(job.Err, ErrDropped) {
		if suppressed, ok := k.dropWarnings.Allow(); ok {
			k.log.Warn("dropped a Redis command of a closed connection; if it was a release, the lock may still be held: "+
				"wait for the reply before closing", "suppressed", suppressed)
		}
	}
	if job.Err != nil {
		return
	}
	for _, name := range job.tx.unknown {
		if k.markLogged(name) {
			k.log.Warn("a Redis script called an unsupported command: its library may not work with the gateway",
				"command", name)
		}
	}
	if job.tx.tooManyKeys {
		if suppressed, ok := k.keyWarnings.Allow(); ok {
			k.log.Warn("rejected a Redis command with too many keys: lock fewer names at once",
				"limit", wire.MaxSwapSteps, "first_key", job.tx.keys[0].name, "suppressed", suppressed)
		}
	}
	// The cluster does not distinguish another gateway's lock from a native one, but a client is unlikely to
	// send the owner of a native lock.
	i := slices.IndexFunc(job.tx.keys, func(key *key) bool { return key.before.Native && containsOwner(job.Values, key.before.Owner) })
	if i >= 0 {
		if suppressed, ok := k.identityWarnings.Allow(); ok {
			k.log.Warn("a Redis client cannot release or extend its lock, because another identity acquired it: "+
				"give all gateways the same identity", "key", job.tx.keys[i].name, "suppressed", suppressed)
		}
	}
}

// markLogged reports whether an unsupported command must be logged. It returns true at most once for each name.
func (k *Keyspace) markLogged(name string) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.loggedUnknown.add(name)
}
