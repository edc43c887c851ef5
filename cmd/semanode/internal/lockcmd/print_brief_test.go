package lockcmd

import (
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cmd/semanode/internal/output"
)

// heldFor describes a lock that was acquired age before the time granted, at which briefList prints it.
func heldFor(name, owner string, token uint64, age time.Duration, changes ...func(*description)) description {
	s := description{info: sema.Info{Name: name, Owner: owner, Token: token, Timeout: time.Minute,
		CreatedAt: granted.Add(-age), ExpiresAt: granted.Add(time.Minute)}}
	for _, change := range changes {
		change(&s)
	}
	return s
}

func withSharing(sharing sema.Sharing) func(*description) {
	return func(s *description) { s.info.SetSharing(sharing) }
}

func withQueue(waiters int, longest time.Duration) func(*description) {
	return func(s *description) {
		s.info.Waiting = waiters
		s.line = []sema.Ticket{{Position: 1, Since: granted.Add(-longest)}}
	}
}

func briefList(t *testing.T, locks ...description) string {
	t.Helper()
	var b strings.Builder
	must(t, printBriefList(output.Printer{W: &b, Width: 80}, locks, granted))
	return b.String()
}

func TestBriefListAlignsColumns(t *testing.T) {
	t.Parallel()
	got := briefList(t,
		heldFor("accounts/17", "pay-1:55", 1799156798484711, 11*time.Second, withQueue(1, 8*time.Second),
			func(s *description) { s.deadlocked = true }),
		heldFor("exports", "worker-5:4104", 1799156798484698, 47*time.Second, withQueue(14, 235*time.Second),
			withSharing(sema.Sharing{Terms: sema.Terms{Permits: 4}, Holders: 4}),
			func(s *description) { s.info.SetPermitUsage(4, 4) }),
		heldFor("tenants/3f2b8c1e-9d4a-4b7e-8a21-5c6d7e8f9a0b/render", "web-3:902", 1799156798484702, 30*time.Second))
	const want = `NAME         OWNER             TOKEN             HELD  WAITING    STATE
accounts/17  pay-1:55          1799156798484711  11s   1, 8s      deadlock?
exports      worker-5:4104 +3  1799156798484698  47s   14, 3m55s  4 of 4
tenants/3f2b8c1e-9d4a-4b7e-8a21-5c6d7e8f9a0b/render
             web-3:902         1799156798484702  30s   -          -
`
	if got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

func TestBriefListShowsEachState(t *testing.T) {
	t.Parallel()
	shared := sema.Sharing{Terms: sema.Terms{Shared: true}, Holders: 2}
	expire := func(s *description) { s.info.Expired = true }
	cutOff := func(reason sema.CutoffReason) func(*description) {
		return func(s *description) { s.info.SetCutoff(sema.Cutoff{Reason: reason, At: granted}) }
	}
	got := briefList(t,
		heldFor("plain", "ann", 1, time.Hour),
		heldFor("expired", "ann", 2, time.Hour, expire),
		heldFor("finished", "ann", 3, time.Hour, withSharing(sema.Sharing{Holders: 1, Finished: true})),
		heldFor("revoked", "ann", 4, time.Hour, cutOff(sema.Revoked)),
		heldFor("limited", "ann", 5, time.Hour, cutOff(sema.MaxHoldTime)),
		heldFor("forever", "ann", 6, time.Hour, func(s *description) {
			s.info.Timeout = 0
			s.info.ExpiresAt = time.Time{}
		}),
		heldFor("readers", "ann", 7, time.Hour, withSharing(shared), expire, func(s *description) {
			s.holders = []sema.Info{s.info, heldFor("readers", "bob", 8, time.Second, withSharing(shared)).info}
		}),
		heldFor("several", "ann", 9, time.Hour, withSharing(sema.Sharing{Terms: sema.Terms{Also: sema.NewParts(sema.Part{Name: "b"})}})),
		heldFor("reserved", "ann", 0, time.Hour, withQueue(2, time.Minute), func(s *description) { s.info.SetWaitingFor("plain") }))
	const want = `NAME      OWNER   TOKEN  HELD   WAITING   STATE
plain     ann     1      1h00m  -         -
expired   ann     2      -      -         expired
finished  ann     3      -      -         finished
revoked   ann     4      1h00m  -         revoked
limited   ann     5      1h00m  -         -
forever   ann     6      1h00m  -         no TTL
readers   bob +1  8      1s     -         shared
several   ann     9      1h00m  -         multi-lock
reserved  ann     -      -      2, 1m00s  reserved
`
	if got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}
