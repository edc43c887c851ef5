// Package keyspace runs Redis commands on Sema locks. A key is a lock name, and its value is the owner.
//
// A command or script runs in the gateway against a guess of its keys: their last known state, or else
// "free". One [wire.Swapper.Swap] then checks every key that the run used and commits its net effect. If the
// check fails, the response holds the true state and the run is repeated. A reply is therefore always
// computed from a state that the cluster confirmed during the call.
package keyspace

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/redis/resp"
	"github.com/semanode/sema/internal/wire"
)

// maxSwaps bounds the repetitions of a transaction whose keys keep changing.
const maxSwaps = 32

// ErrContended means that other clients changed a transaction's keys before each of its tries. Nothing was changed.
var ErrContended = fmt.Errorf("other clients changed the keys %d times during the command", maxSwaps)

// Keyspace runs transactions on a cluster. It is safe for concurrent use.
type Keyspace struct {
	swapper       wire.Swapper
	allowPlainSet bool
	guesses       guesses
}

// New returns a Keyspace. Unless allowPlainSet is true, it rejects a SET or MSET that creates a key without a
// condition or an earlier read, which is how a cache would be used.
func New(swapper wire.Swapper, allowPlainSet bool) *Keyspace {
	return &Keyspace{swapper: swapper, allowPlainSet: allowPlainSet}
}

// Do runs fn as one atomic transaction on database db and returns its reply. It may call fn several times, so
// fn must have no effect outside tx. If the reply is an error reply, the writes are discarded.
//
// An error that matches [sema.ErrOutcomeUnknown] means that the transaction may take effect. Any other error
// means that nothing was changed.
func (k *Keyspace) Do(ctx context.Context, db int, fn func(tx *Tx) resp.Value) (resp.Value, error) {
	tx := &Tx{space: k, db: db}
	for swaps := 0; ; swaps++ {
		tx.keys, tx.now = tx.keys[:0], time.Now()
		reply := fn(tx)
		// A guess has no reliable TTL: cluster time stands still without a leader, and the gateway's clock may
		// stop too. A run that used such a TTL only serves to find the keys to fetch.
		guessedTTL := tx.usedGuessedTTL()
		steps, writes := tx.steps(!reply.IsError() && !guessedTTL)
		if !writes && tx.confirmed() {
			return reply, nil
		}
		if swaps == maxSwaps {
			return resp.Value{}, ErrContended
		}
		result, err := k.swap(ctx, steps, writes)
		if err != nil {
			return resp.Value{}, err
		}
		k.guesses.update(steps, result.Keys, tx.now)
		if result.Applied && !guessedTTL {
			return reply, nil
		}
		tx.fetched, tx.states = steps, result.Keys
	}
}

// swap sends the steps, unless ctx is done. Its errors are as for Do.
func (k *Keyspace) swap(ctx context.Context, steps []wire.SwapStep, writes bool) (wire.SwapResult, error) {
	if err := ctx.Err(); err != nil {
		return wire.SwapResult{}, err
	}
	result, err := k.swapper.Swap(ctx, wire.SwapRequest{Steps: steps})
	if err == nil && len(result.Keys) != len(steps) {
		err = fmt.Errorf("invalid response from the cluster: %d states for %d keys", len(result.Keys), len(steps))
	}
	switch {
	case err == nil:
	case errors.Is(err, sema.ErrOutcomeUnknown):
		if !writes {
			err = fmt.Errorf("%w: the response to a read was lost", sema.ErrNoLeader)
		}
	case writes && !rejected(err):
		err = &sema.OutcomeUnknownError{Cause: err}
	}
	return result, err
}

// rejected reports whether err guarantees that a request had no effect.
func rejected(err error) bool {
	for _, known := range []error{sema.ErrInvalid, sema.ErrNotLeader, sema.ErrNoLeader, sema.ErrOverloaded, sema.ErrClosed,
		sema.ErrUpgrading, sema.ErrMembership, sema.ErrDenied, sema.ErrUnauthenticated, sema.ErrLimit, sema.ErrFull, sema.ErrNotHeld} {
		if errors.Is(err, known) {
			return true
		}
	}
	return false
}
