package access

import (
	"maps"
	"sync"
)

// perIdentity stores a value for each identity, such as its recent use of a limit. The values survive
// reloads of the access file.
type perIdentity[T any] struct {
	mu     sync.Mutex
	byName map[string]*T // at most one entry per identity in the file
}

// get returns the identity's value. If there is none, it calls create and stores the result, unless
// that is nil.
func (p *perIdentity[T]) get(name string, create func() *T) *T {
	p.mu.Lock()
	defer p.mu.Unlock()
	value := p.byName[name]
	if value != nil {
		return value
	}
	if value = create(); value == nil {
		return nil
	}
	if p.byName == nil {
		p.byName = map[string]*T{}
	}
	p.byName[name] = value
	return value
}

// retain removes the values of identities for which needed returns false.
func (p *perIdentity[T]) retain(needed func(name string) bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.byName, func(name string, _ *T) bool { return !needed(name) })
}
