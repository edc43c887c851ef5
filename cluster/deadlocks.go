package cluster

import (
	"context"
	"slices"
	"strings"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/wire"
)

// Deadlocks implements [wire.Backend]. A deposed leader cannot respond, because its waiters may have moved on.
func (b backend) Deadlocks(ctx context.Context, req wire.DeadlocksRequest) ([]sema.Deadlock, error) {
	if err := req.Validate(); err != nil {
		return nil, err
	}
	l, err := b.barrier(ctx)
	if err != nil {
		return nil, err
	}
	return l.Deadlocks(func(name string) bool {
		// Within is sorted and none of it starts with another, so only the last prefix up to name can match.
		i, exact := slices.BinarySearch(req.Within, name)
		extendsPrefix := i > 0 && strings.HasPrefix(name, req.Within[i-1])
		within := len(req.Within) == 0 || exact || extendsPrefix
		return within && strings.HasPrefix(name, req.Prefix)
	}), nil
}

// deadlocksOn returns the suspected deadlocks that involve a name, or nil if this node does not lead.
func (b backend) deadlocksOn(name string) []sema.Deadlock {
	l := b.leader.Load()
	if l == nil {
		return nil
	}
	return l.Deadlocks(func(other string) bool { return other == name })
}
