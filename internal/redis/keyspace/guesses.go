package keyspace

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/semanode/sema/internal/wire"
)

// generationSize is the number of guesses in each of the cache's two generations.
const generationSize = 16 << 10

// guesses caches the last known state of held keys, so that a release needs only one swap. A wrong or missing
// guess costs another swap and never affects a reply. The zero value is an empty cache.
type guesses struct {
	mu         sync.Mutex
	young, old map[string]guess
	updates    atomic.Uint64 // number of calls of update; it changes only with mu held
}

type guess struct {
	state wire.KeyState
	seen  time.Time
	since uint64 // the update that first had this token and deadline
}

// matches reports whether state is the same lock, and has not been extended.
func (g guess) matches(state wire.KeyState) bool {
	return g.state.Token == state.Token && g.state.Deadline == state.Deadline
}

// findLocked returns the entry for a name, or the zero value.
func (g *guesses) findLocked(name string) guess {
	if found, ok := g.young[name]; ok {
		return found
	}
	return g.old[name]
}

// get returns the likely state of a name.
func (g *guesses) get(name string, now time.Time) wire.KeyState {
	g.mu.Lock()
	defer g.mu.Unlock()
	found := g.findLocked(name)
	if found.state.Left != wire.NoTTL && now.Sub(found.seen) > found.state.Left {
		return wire.KeyState{}
	}
	return found.state
}

// seenBefore reports whether a held name already had the given state before the update with the given number.
func (g *guesses) seenBefore(name string, state wire.KeyState, update uint64) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	found := g.findLocked(name)
	return found.matches(state) && found.since < update
}

// update records the states of the steps' names.
func (g *guesses) update(steps []wire.SwapStep, states []wire.KeyState, now time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	update := g.updates.Add(1)
	for i, state := range states {
		name := steps[i].Name
		since := update
		if found := g.findLocked(name); found.matches(state) {
			since = found.since
		}
		delete(g.old, name)
		if state.Token == 0 || state.Native { // a native lock cannot be written, so a guess would save nothing
			delete(g.young, name)
			continue
		}
		if g.young == nil || len(g.young) >= generationSize {
			g.young, g.old = make(map[string]guess), g.young
		}
		g.young[name] = guess{state, now, since}
	}
}
