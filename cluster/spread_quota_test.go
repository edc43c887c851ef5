package cluster_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/testutil"
)

// The example in the recipe's table of quotas.
const (
	recipeShards  = 24
	recipeWorkers = 5
	recipeTTL     = 10 * time.Second
)

// recipeQuota returns a quota of that example for equal lists, and the one for lists that differ.
func recipeQuota(t *testing.T, name string) (equal, differing string) {
	t.Helper()
	page, err := os.ReadFile("../docs/guides/elections.md")
	testutil.Must(t, err)
	heading := fmt.Sprintf("For %d shards, %d workers and a TTL of %v s", recipeShards, recipeWorkers, recipeTTL.Seconds())
	_, table, _ := strings.Cut(string(page), heading)
	row := regexp.MustCompile("\\| `" + name + "` \\|.*\\| (\\d+)(?:, or (\\d+))? \\|").FindStringSubmatch(table)
	if row == nil {
		t.Fatalf("the recipe has no quota %s in a column %q", name, heading)
	}
	return row[1], cmp.Or(row[2], row[1])
}

// All workers use one node, which is the worst case for the rate.
func TestSpreadFitsRecipeQuotas(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	holds, moreHolds := recipeQuota(t, "holds")
	tickets, moreTickets := recipeQuota(t, "tickets")
	rate, _ := recipeQuota(t, "requests-per-second")
	oldShards := numberedShards(0)
	for name, c := range map[string]struct {
		holds, tickets string
		newShards      []string
	}{
		"same list":    {holds, tickets, oldShards},
		"changed list": {moreHolds, moreTickets, numberedShards(1)},
	} {
		runSimulated(t, name, func(t *testing.T) {
			limits := fmt.Sprintf("limits: {holds: %s, tickets: %s, requests-per-second: %s}", c.holds, c.tickets, rate)
			f := &spreadFleet{h: startWithQuota(t, 1, limits)}
			for range recipeWorkers {
				f.start(oldShards)
			}
			f.requireEvenShares("the start")

			for range recipeWorkers {
				f.stopOldest()
				f.start(c.newShards)
				time.Sleep(recipeTTL)
			}
			f.requireEvenShares("a rolling restart")

			for line := range strings.Lines(f.log.String()) {
				exceedsRate := strings.Contains(line, "requests per second") // a burst of handovers may do that briefly
				// The lists differ for five TTLs, and a worker warns of that after three.
				waitsForOtherList := !slices.Equal(c.newShards, oldShards) && strings.Contains(line, "has another list")
				if !exceedsRate && !waitsForOtherList {
					t.Errorf("a worker has warned: %s", line)
				}
			}
		})
	}
}

func numberedShards(first int) (shards []string) {
	for i := range recipeShards {
		shards = append(shards, strconv.Itoa(first+i))
	}
	return shards
}

// A spreadFleet has workers that share one identity.
type spreadFleet struct {
	h       *harness
	log     testutil.Buffer
	workers []*spreadWorker
}

type spreadWorker struct {
	stop  func() // waits until Spread has returned
	calls atomic.Int64
}

func (f *spreadFleet) start(shards []string) {
	logger := hclog.New(&hclog.LoggerOptions{Level: hclog.Warn, Output: &f.log})
	c := f.h.connect(client.Config{Token: string(worker), Logger: logger})
	ctx, cancel := context.WithCancel(f.h.t.Context())
	ended := make(chan struct{})
	w := &spreadWorker{stop: func() { cancel(); <-ended }}
	f.h.t.Cleanup(w.stop)
	f.workers = append(f.workers, w)

	work := func(ctx context.Context, _ string, _ *client.Lock) error {
		w.calls.Add(1)
		defer w.calls.Add(-1)
		<-ctx.Done()
		return nil
	}
	go func() {
		defer close(ended)
		if err := c.Spread(ctx, "feeds", shards, client.LockOptions{TTL: recipeTTL}, work); !errors.Is(err, context.Canceled) {
			f.h.t.Errorf("Spread returned %v", err)
		}
	}()
}

func (f *spreadFleet) stopOldest() {
	f.workers[0].stop()
	f.workers = f.workers[1:]
}

// requireEvenShares lets one TTL pass, and then requires that every shard has a worker.
func (f *spreadFleet) requireEvenShares(event string) {
	f.h.t.Helper()
	time.Sleep(recipeTTL)
	var shares []int64
	for _, w := range f.workers {
		shares = append(shares, w.calls.Load())
	}
	slices.Sort(shares)
	if want := []int64{4, 5, 5, 5, 5}; !slices.Equal(shares, want) {
		f.h.t.Fatalf("after %s, the shares are %v, want %v\n%s", event, shares, want, &f.log)
	}
}
