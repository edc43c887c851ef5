package fence

import (
	"context"
	"slices"
)

// A resourceState tracks the admitted and waiting requests of one resource. Gate.mu guards its fields.
type resourceState struct {
	highest  list                  // highest fence since this state was created; initially nil
	admitted map[*request]struct{} // admitted requests; the Store may still reject them
	waiting  int
	changed  chan struct{} // closed and replaced when the highest fence changes or an admitted request ends
}

// A request is an HTTP request that is admitted or waiting for admission.
type request struct {
	fence  list
	cancel context.CancelCauseFunc
	body   *requestBody // nil if there is none
}

// enter waits until the request can be admitted. The request must come from the newest holder or a
// concurrent one, and all requests of former holders must have finished. It fails with [ErrStale] or
// with the cause of ctx.
func (g *Gate) enter(ctx context.Context, resource string, req *request) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	state := g.state(resource)
	defer g.forgetUnused(resource, state)
	if slices.Compare(req.fence, state.highest) > 0 {
		state.supersede(req.fence)
	}
	for {
		if state.highest.rejects(req.fence[0]) {
			return staleError(resource, req.fence, state.highest)
		}
		if state.admits(req.fence) {
			state.admitted[req] = struct{}{}
			return nil
		}
		state.waiting++
		changed := state.changed
		g.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
		}
		g.mu.Lock()
		state.waiting--
		if err := context.Cause(ctx); err != nil {
			return err
		}
	}
}

// leave removes an admitted request and wakes any waiting ones.
func (g *Gate) leave(resource string, req *request) {
	g.mu.Lock()
	defer g.mu.Unlock()
	state := g.resources[resource]
	delete(state.admitted, req)
	if state.waiting > 0 {
		state.broadcast()
	}
	g.forgetUnused(resource, state)
}

func (g *Gate) state(resource string) *resourceState {
	state := g.resources[resource]
	if state == nil {
		if g.resources == nil {
			g.resources = make(map[string]*resourceState)
		}
		state = &resourceState{admitted: make(map[*request]struct{}), changed: make(chan struct{})}
		g.resources[resource] = state
	}
	return state
}

// forgetUnused drops the state of a resource without requests. The Store keeps its highest token.
func (g *Gate) forgetUnused(resource string, state *resourceState) {
	if len(state.admitted) == 0 && state.waiting == 0 {
		delete(g.resources, resource)
	}
}

// admits reports whether every running request is still valid under fence.
func (state *resourceState) admits(fence list) bool {
	for req := range state.admitted {
		if fence.rejects(req.fence[0]) {
			return false
		}
	}
	return true
}

// supersede records a higher fence and cancels the running requests that it makes stale.
func (state *resourceState) supersede(fence list) {
	state.highest = fence
	for req := range state.admitted {
		if !fence.rejects(req.fence[0]) {
			continue
		}
		req.cancel(ErrStale)
		if req.body != nil {
			req.body.abort() // mu is held, so the handler has not returned
		}
	}
	state.broadcast()
}

func (state *resourceState) broadcast() {
	close(state.changed)
	state.changed = make(chan struct{})
}
