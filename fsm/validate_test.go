package fsm_test

import (
	"bytes"
	"errors"
	"io"
	"math"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/fsm/internal/logv1"
)

// contradictorySnapshots can be restored, but their content contradicts itself. Each has the
// expected error.
var contradictorySnapshots = map[string]struct {
	change func(*logv1.Snapshot)
	want   string
}{
	"a last token near the end":   {func(s *logv1.Snapshot) { s.State.LastToken = math.MaxUint64 - 5 }, "last token 18446744073709551610"},
	"a last token without a sign": {func(s *logv1.Snapshot) { s.State.LastToken = math.MaxInt64 + 1 }, "last token 9223372036854775808 exceeds"},
	"a clock near the end": {func(s *logv1.Snapshot) {
		s.State.Clock = math.MaxInt64 - 1
		s.State.TurnAt = nextExpiryAfter(s.State.Clock)
	}, "cluster time is"},
	"tickets near the end":   {func(s *logv1.Snapshot) { s.State.LastTicket = math.MaxUint64 }, "last ticket is"},
	"two holds of one token": {func(s *logv1.Snapshot) { s.Semaphores[1].Holders[0].Token = s.Semaphores[0].Holders[0].Token }, "duplicate token"},
	"a hold without timeout": {func(s *logv1.Snapshot) { s.Semaphores[0].Holders[0].Timeout = 0 }, "timeout"},
	"a hold for ever": {func(s *logv1.Snapshot) {
		s.Semaphores[0].Holders[0].Deadline = s.State.Clock + int64(sema.MaxTimeout) + 1
	}, "too far after cluster time"},
	"a ticket for too long": {func(s *logv1.Snapshot) { s.Tickets[0].Timeout = int64(8 * 24 * time.Hour) }, "ticket"},
}

// nextExpiryAfter returns the time after clock at which the clients' records are next checked for expiry.
func nextExpiryAfter(clock int64) int64 {
	const retention = int64(fsm.ClientRetention)
	if next := clock - clock%retention + retention; next > clock {
		return next
	}
	return math.MaxInt64
}

// A state that comes from another cluster is checked for contradictions, which no checksum reveals.
// A genuine one is accepted.
func TestExamine(t *testing.T) {
	t.Parallel()
	whole := decodeSnapshot(t, snapshotOf(t, fullMachine(t)))
	if err := fullMachine(t).Examine(); err != nil {
		t.Errorf("what entries have made: %v", err)
	}
	for name, lie := range contradictorySnapshots {
		s := proto.Clone(whole).(*logv1.Snapshot)
		lie.change(s)
		m := fsm.New()
		if err := m.Restore(io.NopCloser(bytes.NewReader(snapshotFile(t, s)))); err != nil {
			t.Errorf("%s: it does not restore: %v", name, err)
			continue
		}
		if err := m.Examine(); !errors.Is(err, fsm.ErrMalformed) || !strings.Contains(err.Error(), lie.want) {
			t.Errorf("%s: %v, want %q", name, err, lie.want)
		}
	}
}

// Tokens never overflow, whatever the last one is.
func TestSucceedDoesNotOverflow(t *testing.T) {
	t.Parallel()
	for _, last := range []uint64{math.MaxInt64 + 1, math.MaxUint64 - 5, math.MaxUint64} {
		s := decodeSnapshot(t, snapshotOf(t, fsm.New()))
		s.State.LastToken = last
		m := restore(t, snapshotFile(t, s))
		for _, generation := range []uint64{fsm.NextGeneration(last), 1, fsm.MaxGeneration} {
			if err := m.Succeed(fsm.Succession{Generation: generation}); err == nil {
				t.Errorf("generation %d after token %d: the last token is %d", generation, last, m.Facts().LastToken)
			}
		}
	}
}
