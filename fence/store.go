package fence

import (
	"cmp"
	"context"
	"fmt"
	"sync"
)

// Store holds the highest token of each resource for a [Gate]. [Memory] keeps tokens until the
// process exits, and [Postgres] keeps them durably.
type Store interface {
	// Advance atomically records token as the highest of the resource. If the store has a higher
	// token, Advance changes nothing and returns an error that matches [ErrStale]. An equal token
	// is accepted. Once Advance has returned nil, no lower token may ever be accepted, so a durable
	// store must have written it to disk. After any other error the token may or may not have been
	// stored, and it is safe to retry.
	//
	// The resource is 1 to 512 bytes of UTF-8 without control characters, and the token is at least
	// 1. Advance is called for every request. It must be safe for concurrent use and must return
	// when ctx is done.
	Advance(ctx context.Context, resource string, token uint64) error
}

// FenceStore is a [Store] that supports concurrent holders. [Memory] and [Postgres] implement it. A
// type that embeds one of them and overrides Advance must also override AdvanceFence.
type FenceStore interface {
	// Advance must be equivalent to AdvanceFence with the token in decimal.
	Store
	// AdvanceFence is like Advance for a fence: it atomically applies [Admit] and stores the
	// result. If Admit rejects the fence, the error matches [ErrStale]. The fence passed to it is
	// well-formed.
	AdvanceFence(ctx context.Context, resource, fence string) error
}

// DefaultMaxResources is the default of [Memory.Max].
const DefaultMaxResources = 65536

// Memory is an in-memory [Store]. After a restart it accepts the first token for each resource,
// even a stale one. Use it in tests and for resources that do not outlive the process.
//
// Memory never evicts a resource, because it could then no longer reject that resource's stale
// tokens. With the default Max and names of up to 512 bytes, it uses less than 64 MiB, or twice
// that with 100 concurrent holders per resource.
//
// The zero value is ready to use. A Memory is safe for concurrent use and must not be copied.
type Memory struct {
	// Max is the maximum number of resources. The default is DefaultMaxResources. Once it is
	// reached, Advance fails for new resources but still works for known ones.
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
	incoming, err := parseList("fence", fence)
	if err != nil {
		return err
	}
	return m.advance(resource, incoming)
}

func (m *Memory) advance(resource string, incoming list) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	kept, known := m.kept[resource]
	keep, ok := kept.next(incoming)
	if !ok {
		return staleError(resource, incoming, kept)
	}
	if limit := cmp.Or(m.Max, DefaultMaxResources); !known && len(m.kept) >= limit {
		return fmt.Errorf("fence: the in-memory store is full (%d resources): raise Memory.Max or use a durable Store", limit)
	}
	if m.kept == nil {
		m.kept = make(map[string]list)
	}
	m.kept[resource] = keep
	return nil
}
