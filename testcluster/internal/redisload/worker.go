package redisload

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/semanode/sema/internal/lib/wakeup"
)

// worker holds what both kinds of client need. It makes one call at a time.
type worker struct {
	*History
	name   string
	chance *rand.Rand
	count  int
}

func newWorker(h *History, name string, seed uint64) worker {
	return worker{History: h, name: name, chance: rand.New(rand.NewPCG(seed, 9))}
}

// callTimeout is how long a client waits for a reply.
const callTimeout = 8 * time.Second

// newOp returns an operation on a random key that is in use, with a unique value and a random TTL.
func (w *worker) newOp(k kind) op {
	w.count++
	return op{client: w.name, kind: k, group: w.groups() - 1 - w.chance.IntN(groupsPerGeneration), keys: []int{w.chance.IntN(groupSize)},
		value: fmt.Sprintf("%s-%d", w.name, w.count), ttl: w.newTTL()}
}

func (w *worker) newTTL() time.Duration {
	return time.Duration(500+w.chance.IntN(8000)) * time.Millisecond
}

func (w *worker) oneIn(n int) bool { return w.chance.IntN(n) == 0 }

// pause sleeps for a random time with the given mean, and reports whether to continue.
func (w *worker) pause(ctx context.Context, mean time.Duration) bool {
	wakeup.Sleep(ctx, time.Duration(w.chance.ExpFloat64()*float64(mean)))
	return ctx.Err() == nil
}

// as returns a copy of o with another kind.
func (o op) as(k kind) op {
	o.kind = k
	o.token = 0
	return o
}
