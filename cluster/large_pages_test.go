package cluster_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
)

// Holders with long names, owners and fences are large even without slots.
func TestWatchSplitsInitialStateByBytes(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	const names = 12
	m := watchMachine(t)
	for i := range names {
		command := fsm.Command{Kind: fsm.Acquire, Name: fmt.Sprintf("%0*d", sema.MaxNameBytes, i), Owner: strings.Repeat("o", sema.MaxOwnerBytes),
			Timeout: time.Hour, Terms: &sema.Terms{Shared: true}}
		for range fsm.MaxShown {
			m.apply(command)
		}
	}
	synced := errors.New("synced")
	seen := 0
	err := m.watch(t.Context(), wire.WatchRequest{}, func(encoded wire.EncodedChange) error {
		if len(encoded) > wire.MaxMessageBytes {
			t.Errorf("a message has %d bytes", len(encoded))
		}
		message := encoded.ProtoReflect().Interface().(*semav1.WatchResponse)
		if seen += len(message.GetSemaphores()); message.GetSynced() {
			return synced
		}
		return nil
	})
	if !errors.Is(err, synced) || seen != names {
		t.Errorf("the watch sent %d of %d names: %v", seen, names, err)
	}
}

func TestListWithinLimitsSlotsAcrossPrefixes(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		node := startWithAccessControl(t, 1, nil).leader()
		var req sema.ListRequest
		for i := range 2*fsm.MaxPageSlots/sema.MaxPermits + 1 {
			name := fmt.Sprintf("%02d", i)
			req.Within = append(req.Within, name)
			terms := sema.Terms{Permits: sema.MaxPermits, Weight: sema.MaxPermits}
			if _, err := node.Backend().Acquire(testContext(t), wire.AcquireRequest{Name: name, Owner: "o", Timeout: time.Hour, Terms: &terms}); err != nil {
				t.Fatal(err)
			}
		}
		listed := 0
		for more := true; more; more = req.After != "" {
			page, err := node.Backend().List(testContext(t), req)
			if err != nil || len(page.Infos)*sema.MaxPermits > fsm.MaxPageSlots {
				t.Fatalf("a page has %d names: %v", len(page.Infos), err)
			}
			listed += len(page.Infos)
			req.After = page.Next
		}
		if listed != len(req.Within) {
			t.Errorf("listed %d of %d names", listed, len(req.Within))
		}
	})
}
