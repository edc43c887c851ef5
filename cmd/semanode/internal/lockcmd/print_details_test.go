package lockcmd

import (
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cmd/semanode/internal/output"
)

func TestWatchDescribesCutoffsAndReservations(t *testing.T) {
	at := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	held := func(c sema.Cutoff, also ...sema.Part) sema.Semaphore {
		h := sema.Info{Token: 1, Owner: "ann"}
		h.SetCutoff(c)
		h.SetSharing(sema.Sharing{Terms: sema.Terms{Also: sema.NewParts(also...)}})
		return sema.Semaphore{Holders: []sema.Info{h}, Holding: 1}
	}
	reserved := func(waitingFor string) sema.Semaphore {
		return sema.Semaphore{Reservations: []sema.Reservation{{Owner: "ann", Since: at, WaitingFor: waitingFor}}, Reserved: 1}
	}
	free := sema.Semaphore{}
	plain := held(sema.Cutoff{})
	queued := sema.Semaphore{Line: []sema.Ticket{{Position: 1, Owner: "ann", Since: at, Names: 3}}, Waiting: 1}
	graced := held(sema.Cutoff{Reason: sema.Revoked, At: at.Add(time.Hour), In: time.Hour})
	for _, tc := range []struct {
		before, after sema.Semaphore
		want          string
	}{
		{free, held(sema.Cutoff{Reason: sema.MaxHoldTime, At: at, In: 1}),
			"acquired by ann, maximum hold time, renewals end at 2026-01-02T03:04:05Z"},
		{free, held(sema.Cutoff{}, sema.Part{Name: "b"}, sema.Part{Name: "c"}), `acquired by ann, exclusive, also holds "b", "c"`},
		{plain, graced, "held by ann, revoked, renewals end at 2026-01-02T04:04:05Z"},
		{graced, graced, ""},
		{graced, held(sema.Cutoff{Reason: sema.Revoked, At: at}), "held by ann, revoked, renewals ended at 2026-01-02T03:04:05Z"},
		{queued, reserved("b"), `reserved for ann, who waits for "b"`},
		{reserved("b"), reserved("b"), ""},
		{reserved("b"), reserved("c"), `reserved for ann, who waits for "c"`},
		{reserved("b"), plain, "acquired by ann"},
		{reserved("b"), queued, "no longer reserved for ann; ann is waiting at position 1, multi-lock of 3 names"},
		{free, sema.Semaphore{Reserved: 200}, "has 200 reservations"},
	} {
		if got := strings.Join(diffEvents(output.Printer{}, tc.before, tc.after, nil, liveChange), "; "); got != tc.want {
			t.Errorf("got %q, want %q", got, tc.want)
		}
	}
}
