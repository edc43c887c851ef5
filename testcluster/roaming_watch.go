package testcluster

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/lib/wakeup"
	"github.com/semanode/sema/testcluster/internal/workload"
)

// verdictWatchOrder is the check that no watcher goes back in time.
const verdictWatchOrder = "watch order"

// maxVisitTimeouts is the number of election timeouts for which a roaming watcher stays at a node at most. Each visit
// adds a log entry, so they must be rare in the runs with a slow workload, which have long timeouts.
const maxVisitTimeouts = 4

// roamWatch watches the workers' locks on one random node after another, until ctx is done. It returns an error as soon
// as the watcher goes back in time.
func roamWatch(ctx context.Context, c *Cluster, seed uint64) error {
	chance := rand.New(rand.NewPCG(seed, 0))
	seen := seenHolders{newest: map[string]uint64{}, current: map[string][]uint64{}}
	upTo := func(limit time.Duration) time.Duration { return time.Duration(chance.Int64N(int64(limit))) }
	for wakeup.Sleep(ctx, upTo(c.opts.ElectionTimeout)) {
		node := c.machines[chance.IntN(len(c.machines))].running()
		if node == nil {
			continue
		}
		visit := upTo(maxVisitTimeouts * c.opts.ElectionTimeout)
		if err := seen.watch(ctx, node, visit); err != nil {
			return fmt.Errorf("at %v, a watch on %s went back in time: %w", c.Elapsed(), node.ID(), err)
		}
	}
	return nil
}

// seenHolders records the tokens that a watcher has seen for each name.
//
// Tokens increase, and a lock that has ended never returns. So each holder of a name was either in the previous state
// of that name, or has a higher token than all that came before.
type seenHolders struct {
	newest  map[string]uint64
	current map[string][]uint64
}

// watch checks the changes of one node for some time.
func (s seenHolders) watch(ctx context.Context, node *cluster.Node, visit time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, visit)
	defer cancel()
	cl := node.Client()
	defer func() { _ = cl.Close() }() // the node may have stopped
	listed := map[string]bool{}
	for change, err := range cl.Watch(ctx, workload.NamePrefix) {
		if err != nil { // the node has stopped, or the visit is over
			break
		}
		if change.Restart {
			clear(listed)
		}
		for _, semaphore := range change.Semaphores {
			listed[semaphore.Name] = true
			if err := s.record(semaphore); err != nil {
				return err
			}
		}
		if change.Synced {
			s.freeAllExcept(listed)
		}
	}
	return nil
}

// record checks and stores the new state of a name.
func (s seenHolders) record(semaphore sema.Semaphore) error {
	name := semaphore.Name
	var tokens []uint64
	for _, holder := range semaphore.Holders {
		if holder.Token <= s.newest[name] && !slices.Contains(s.current[name], holder.Token) {
			return fmt.Errorf("token %d holds %q, but the watcher has seen token %d, and since then the holders %v",
				holder.Token, name, s.newest[name], s.current[name])
		}
		tokens = append(tokens, holder.Token)
	}
	for _, token := range tokens {
		s.newest[name] = max(s.newest[name], token)
	}
	s.current[name] = tokens
	return nil
}

// freeAllExcept records that the names which a full state omits are free.
func (s seenHolders) freeAllExcept(listed map[string]bool) {
	for name := range s.current {
		if !listed[name] {
			delete(s.current, name)
		}
	}
}
