package keyspace

import (
	"sync"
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
}

type guess struct {
	state wire.KeyState
	seen  time.Time
}

// get returns the likely state of a name.
func (g *guesses) get(name string, now time.Time) wire.KeyState {
	g.mu.Lock()
	defer g.mu.Unlock()
	found, ok := g.young[name]
	if !ok {
		found, ok = g.old[name]
	}
	if !ok || found.state.Left != wire.NoTTL && now.Sub(found.seen) > found.state.Left {
		return wire.KeyState{}
	}
	return found.state
}

// update records the states of the steps' names.
func (g *guesses) update(steps []wire.SwapStep, states []wire.KeyState, now time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for i, state := range states {
		name := steps[i].Name
		delete(g.old, name)
		if state.Token == 0 || state.Native { // a native lock cannot be written, so a guess would save nothing
			delete(g.young, name)
			continue
		}
		if g.young == nil || len(g.young) >= generationSize {
			g.young, g.old = make(map[string]guess), g.young
		}
		g.young[name] = guess{state, now}
	}
}
