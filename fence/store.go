package fence

import (
	"context"
	"fmt"
	"sync"
)

// Store keeps the highest token of each resource, for a [Gate]. [Memory] keeps them until the
// process ends, [Postgres] permanently.
type Store interface {
	// Advance makes token the highest of the resource, in one step. If the store already has a
	// higher one, it changes nothing and returns an error that matches [ErrStale]. An equal token
	// is no error. Once Advance has returned nil, no lower token may ever be accepted again, so a
	// durable store must have written it to disk. After any other error, it is unknown whether the
	// token was stored. That does no harm: the call may be repeated.
	//
	// The resource is 1 to 512 bytes of UTF-8 without control characters, the
	// token at least 1. Advance is called for every request, from many
	// goroutines, and ends when ctx does.
	Advance(ctx context.Context, resource string, token uint64) error
}

// FenceStore is a [Store] for semaphores that several may hold at once. [Memory] and [Postgres] are.
// Whoever embeds one of them and changes its Advance has to change both methods.
type FenceStore interface {
	// Advance(ctx, resource, token) is the same as AdvanceFence with the token's digits.
	Store
	// AdvanceFence does for a fence what Advance does for a token: it lets in whom [Admit] lets in,
	// and keeps the fence that Admit returns, in one step. It returns an error that matches
	// [ErrStale] for others. The fence is well-formed.
	AdvanceFence(ctx context.Context, resource, fence string) error
}

// DefaultMaxResources is the default of [Memory.Max].
const DefaultMaxResources = 65536

// Memory is a [Store] that loses everything when the process ends. After a restart, it accepts the
// first token of each resource, even if it is stale. It is for resources that end with the process,
// too, and for tests.
//
// It needs memory for each resource, and never frees it, because it could not refuse stale tokens
// of a resource that it has forgotten. With at most Max entries, whose names have up to 512 bytes,
// that is less than 64 MiB by default, or twice as much where a hundred hold at once. The zero value is ready to use, by many goroutines. It must
// not be copied.
type Memory struct {
	// Max is the number of resources; DefaultMaxResources if zero. Once it is reached, Advance
	// fails for new resources, and still works for known ones.
	Max int

	mu   sync.Mutex
	kept map[string]list
}

// Advance implements [Store]. It does not block.
func (m *Memory) Advance(_ context.Context, resource string, token uint64) error {
	return m.advance(resource, list{token})
}

// AdvanceFence implements [FenceStore]. It does not block.
func (m *Memory) AdvanceFence(_ context.Context, resource, fence string) error {
	came, err := parseList("fence", fence)
	if err != nil {
		return err
	}
	return m.advance(resource, came)
}

func (m *Memory) advance(resource string, came list) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	kept, known := m.kept[resource]
	keep, ok := kept.next(came)
	if !ok {
		return stale(resource, came, kept)
	}
	if !known && len(m.kept) >= m.max() {
		return fmt.Errorf("fence: the in-memory store is full (%d resources): raise Memory.Max or use a durable Store", m.max())
	}
	if m.kept == nil {
		m.kept = make(map[string]list)
	}
	m.kept[resource] = keep
	return nil
}

func (m *Memory) max() int {
	if m.Max == 0 {
		return DefaultMaxResources
	}
	return m.Max
}
