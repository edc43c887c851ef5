package keyspace

import (
	"fmt"
	"slices"
	"time"

	"github.com/semanode/sema/internal/wire"
)

var errTooManyKeys = fmt.Errorf("too many keys: a command or script may use at most %d", wire.MaxSwapSteps)

// Tx is one run of a transaction. It buffers the writes of its commands.
type Tx struct {
	space *Keyspace
	db    int
	now   time.Time
	keys  []*key
	known view

	tooManyKeys bool       // a command failed with errTooManyKeys
	unknown     commandSet // the unsupported commands that scripts called
	script      scriptState
}

// view holds the state of the names of a swap, as its response returned them.
type view struct {
	steps     []wire.SwapStep
	states    []wire.KeyState
	confirmed bool // a reply may rely on the states; otherwise they are guesses
}

// showsLost reports whether the lock that an applied step acquired or extended is already gone. That can happen if the
// swap was repeated, because the response then has the original outcome and the current state.
func (v view) showsLost(step wire.SwapStep) bool {
	now := v.states[indexOf(v.steps, step.Name)]
	switch step.Action {
	case wire.SwapSetTTL:
		return now.Token != step.Token
	case wire.SwapGrant:
		return now.Native || now.Owner != step.Owner
	}
	return false
}

// reset prepares tx for a new run.
func (tx *Tx) reset(space *Keyspace, db int, known view) {
	*tx = Tx{space: space, db: db, now: time.Now(), keys: tx.keys[:0], known: known}
}

// key is a name that a run has used.
type key struct {
	name    string
	before  wire.KeyState
	guessed bool // before does not come from a confirmed view
	read    bool // an earlier command of the run used the key
	readTTL bool // the run depends on before.Left
	watched bool // the run depends on before.Deadline

	// The state after the run's commands so far.
	exists bool
	value  string
	owner  string
	ttl    time.Duration
	newTTL bool // a command has set ttl

	beforeScript lockState // when the current script began
	deletedEarly bool      // the current script deleted the key before its first gateway error
}

// key returns the state of a Redis key and makes the transaction depend on it. If optimistic is true, the guess
// is "free" whatever the cache holds. That suits a command that writes only to a free key: one swap then
// either succeeds or returns the holder.
func (tx *Tx) key(redisKey []byte, optimistic bool) (*key, error) {
	name, err := lockName(tx.db, redisKey)
	if err != nil {
		return nil, tx.unsupported(err)
	}
	for _, k := range tx.keys {
		if k.name == name {
			return k, nil
		}
	}
	if len(tx.keys) == wire.MaxSwapSteps {
		tx.tooManyKeys = true
		return nil, tx.unsupported(errTooManyKeys)
	}
	return tx.add(name, optimistic), nil
}

// add is like key for a name that the run has not used yet.
func (tx *Tx) add(name string, optimistic bool) *key {
	k := &key{name: name, guessed: true}
	if i := indexOf(tx.known.steps, name); i >= 0 {
		k.before = tx.known.states[i]
		k.guessed = !tx.known.confirmed
	} else if !optimistic || tx.known.confirmed {
		k.before = tx.space.guesses.get(name, tx.now)
	}
	if k.before.Token != 0 {
		k.exists = true
		k.value = valueOf(k.before)
		k.owner = k.before.Owner
		k.ttl = k.before.Left
		if k.before.Token == wire.ReservedToken && k.ttl == 0 {
			k.ttl = wire.NoTTL
		}
	}
	k.beforeScript = k.state()
	tx.keys = append(tx.keys, k)
	return k
}

// LikelyHolds reports whether the first key was last seen with one of the values. The transaction does not depend on it.
func (tx *Tx) LikelyHolds(redisKeys, values [][]byte) bool {
	if len(redisKeys) == 0 {
		return false
	}
	name, err := lockName(tx.db, redisKeys[0])
	if err != nil {
		return false
	}
	state := tx.space.guesses.get(name, tx.now)
	return state.Token != 0 && containsOwner(values, state.Owner)
}

// left returns the remaining TTL of an existing key, or NoTTL.
func (k *key) left() time.Duration {
	k.readTTL = k.readTTL || !k.newTTL
	if k.ttl == wire.NoTTL {
		return wire.NoTTL
	}
	return max(k.ttl, 0)
}

// writable returns an error if the key belongs to a native client. The state machine enforces this too.
func (tx *Tx) writable(k *key) error {
	if k.before.Native {
		return tx.unsupported(fmt.Errorf(
			"cannot change %q: it is held or reserved by a native Sema client, or by a gateway with another identity", k.name))
	}
	return nil
}

// expireIn sets the TTL of an existing key, and deletes the key if ms is not positive.
func (k *key) expireIn(ms int64) {
	k.exists = ms > 0
	k.ttl = ttlOf(ms)
	k.newTTL = true
}

// step returns the condition under which the run is valid for this key and, if write is true, its net effect.
func (k *key) step(write bool) wire.SwapStep {
	step := wire.SwapStep{Name: k.name, Token: k.before.Token}
	// A guess may date from before the cluster was recreated, when its token meant another lock.
	if k.readTTL || k.watched || k.guessed {
		step.Deadline = k.before.Deadline
	}
	existed := k.before.Token != 0
	switch {
	case !write:
	case !k.exists && existed:
		step.Action = wire.SwapEnd
	case !k.exists:
	case !existed || k.owner != k.before.Owner:
		step.Action = wire.SwapGrant
		step.Owner, step.TTL = k.owner, k.ttl
	case k.newTTL:
		step.Action = wire.SwapSetTTL
		step.TTL = k.ttl
	}
	return step
}

// steps returns the swap for the run, and whether it changes anything.
func (tx *Tx) steps(write bool) (steps []wire.SwapStep, writes bool) {
	steps = make([]wire.SwapStep, len(tx.keys))
	for i, k := range tx.keys {
		steps[i] = k.step(write)
		writes = writes || steps[i].Action != wire.SwapCheck
	}
	return steps, writes
}

// confirmed reports whether one response of the cluster contained every key of the run.
func (tx *Tx) confirmed() bool {
	return !slices.ContainsFunc(tx.keys, func(k *key) bool { return k.guessed })
}

func (tx *Tx) usedGuessedTTL() bool {
	return slices.ContainsFunc(tx.keys, func(k *key) bool { return k.guessed && k.readTTL })
}
