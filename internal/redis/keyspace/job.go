package keyspace

import (
	"crypto/rand"
	"slices"

	"github.com/semanode/sema/internal/redis/resp"
	"github.com/semanode/sema/internal/wire"
)

// Func is an atomic command, script or transaction. It may be called several times, so it must have no effect
// outside tx. If it returns an error reply, its writes are discarded.
type Func func(tx *Tx) resp.Value

// Job is a Func with its result.
type Job struct {
	DB  int
	Run Func
	// Values holds the arguments that Run may compare with the value of a key.
	Values [][]byte

	// Reply is valid if Err is nil. An Err that matches sema.ErrOutcomeUnknown means that the job may have taken
	// effect. Any other means that it changed nothing.
	Reply resp.Value
	Err   error

	tx      Tx              // of the latest run
	steps   []wire.SwapStep // of the latest run
	writes  bool            // steps changes a key
	inDoubt []wire.SwapStep // steps that were sent with an unknown outcome
}

// evaluate runs the job and computes its steps. Keys that are not in known are guessed.
func (j *Job) evaluate(space *Keyspace, known view) {
	j.tx.reset(space, j.DB, known)
	j.Reply = j.Run(&j.tx)
	j.Err = nil
	// A guess has no reliable TTL: cluster time stands still without a leader, and the gateway's clock may
	// stop too. A run that used such a TTL only serves to find the keys to fetch.
	j.steps, j.writes = j.tx.steps(!j.Reply.IsError() && !j.tx.usedGuessedTTL())
}

// containsOwner reports whether one of the values is stored as the given owner.
func containsOwner(values [][]byte, owner string) bool {
	return slices.ContainsFunc(values, func(value []byte) bool {
		stored, err := ownerOf(value)
		return err == nil && stored == owner
	})
}

// onlyReleasesOwnLocks reports whether every write of the latest run deletes a key because of its value. A script
// does not declare that, so the test is that the job names the value, and would keep the key if it had another.
func (j *Job) onlyReleasesOwnLocks() bool {
	states := make([]wire.KeyState, len(j.steps))
	for i, k := range j.tx.keys {
		states[i] = k.before
	}
	for i, step := range j.steps {
		if step.Action == wire.SwapCheck {
			continue
		}
		// If the job has already released the lock, this is a later one with the same value.
		later := j.inDoubt != nil && !slices.ContainsFunc(j.inDoubt, func(sent wire.SwapStep) bool {
			return sent.Name == step.Name && sent.Token == step.Token
		})
		if step.Action != wire.SwapEnd || later || !containsOwner(j.Values, states[i].Owner) {
			return false
		}
		changed := slices.Clone(states)
		changed[i].Owner = rand.Text()
		trial := Job{DB: j.DB, Run: j.Run}
		trial.evaluate(j.tx.space, view{steps: j.steps, states: changed, confirmed: true})
		// A trial that did not reach the key, for example because the gateway is overloaded, proves nothing.
		kept := slices.ContainsFunc(trial.tx.keys, func(k *key) bool { return k.name == step.Name && k.exists })
		if !kept {
			return false
		}
	}
	return true
}
