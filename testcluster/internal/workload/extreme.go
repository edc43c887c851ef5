package workload

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/testkit/oracle"
)

// awkward has characters that are valid in names and owners but often mishandled: quotes, path and
// URL syntax, invisible and bidirectional characters, combining marks and 4-byte runes.
const awkward = " \"'\\/../%00?#*<&>\u202e\u200b\u2028\ufeffe\u0301\U0001F512\U0010FFFF"

// Padded extends text to exactly size bytes with awkward characters.
func Padded(text string, size int) string {
	text += strings.Repeat(awkward, (size-len(text))/len(awkward))
	return text + strings.Repeat("~", size-len(text))
}

// extremeTerms returns lock options at the limits of permits and weights.
func extremeTerms(ttl time.Duration) []sema.Terms {
	const limit = sema.MaxPermits
	return []sema.Terms{{}, {Permits: limit}, {Permits: limit, Weight: limit},
		{Permits: limit, Weight: limit - 1}, {Permits: limit, Weight: limit / 2},
		{Permits: limit, Weight: limit / 3, AtLeast: ttl}, {Shared: true}, {Shared: true, Weight: limit}}
}

// The extreme workload keeps enough heavy locks that their slots do not fit in one message. Their
// names sort before those of the workers, within the prefix that workers list and watch.
const (
	heavyLocks  = 32
	heavyPrefix = NamePrefix + "/heavy/"
)

// AddHeavyLocks acquires the heavy locks, which outlast any run.
func AddHeavyLocks(cl *client.Client) error {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	svc := cl.WithTerms(sema.Terms{Permits: sema.MaxPermits, Weight: 8000})
	for i := range heavyLocks {
		name := Padded(fmt.Sprint(heavyPrefix, i), sema.MaxNameBytes)
		if _, err := svc.Acquire(ctx, name, Padded("heavy", sema.MaxOwnerBytes), sema.MaxTimeout); err != nil {
			return fmt.Errorf("acquiring a heavy lock: %w", err)
		}
	}
	return nil
}

// watch reads all semaphores through a watch, and records the result as stale reads.
func (w *Worker) watch() {
	w.readAll(oracle.Stale, func(ctx context.Context) (infos []sema.Info, _ error) {
		var view client.View
		for change, err := range w.client.Watch(ctx, NamePrefix) {
			if err != nil {
				return nil, err
			}
			if view.Apply(change) {
				break
			}
		}
		for s := range view.All() {
			if len(s.Holders) > 0 {
				infos = append(infos, s.Holders[0])
			}
		}
		return infos, nil
	})
}
