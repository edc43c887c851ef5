package lockcmd

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cmd/semanode/internal/output"
)

// After a holder ends, the lock's new state may arrive with the next change, or never if it was held
// only briefly.
func TestWatchReportsEndedHolderOnce(t *testing.T) {
	hold := sema.Info{Name: "a", Token: 1, Owner: "alice"}
	held := sema.Semaphore{Name: "a", Holders: []sema.Info{hold}, Holding: 1}
	short := sema.EndedHold{Info: sema.Info{Name: "b", Token: 2, Owner: "bob"}, Forced: true}
	var out strings.Builder
	print := changePrinter(output.Printer{W: &out})
	for _, change := range []sema.Change{
		{Semaphores: []sema.Semaphore{held}, Synced: true},
		{Ended: []sema.EndedHold{{Info: hold}, short}},
		{Semaphores: []sema.Semaphore{{Name: "a"}}},
	} {
		must(t, print(change))
	}
	got := regexp.MustCompile(`(?m)^\S+  | since .*`).ReplaceAllString(out.String(), "")
	if want := "\"a\" held by alice\n\"b\" force-released: was held by bob\n\"a\" expired: was held by alice\n"; got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

// The full state after a restart does not show whether a missing lock was released, was force-released or expired.
func TestWatchClaimsNoReleaseAfterRestart(t *testing.T) {
	held := func(name string, token uint64, owner string) sema.Semaphore {
		return sema.Semaphore{Name: name, Holders: []sema.Info{{Name: name, Token: token, Owner: owner}}, Holding: 1}
	}
	reported := held("c", 3, "carol")
	var out strings.Builder
	print := changePrinter(output.Printer{W: &out})
	must(t, print(sema.Change{Semaphores: []sema.Semaphore{held("a", 1, "alice"), held("b", 2, "bob"), reported}, Synced: true}))
	out.Reset()
	for _, change := range []sema.Change{
		{Restart: true},
		{Semaphores: []sema.Semaphore{held("b", 4, "dave")}, Ended: []sema.EndedHold{{Info: reported.Holders[0], Forced: true}}},
		{Synced: true},
		{Semaphores: []sema.Semaphore{{Name: "b"}}},
	} {
		must(t, print(change))
	}
	got := strings.Join(regexp.MustCompile(`"[a-c]" .*`).FindAllString(out.String(), -1), "\n")
	want := `"a" no longer held by alice
"b" no longer held by bob
"b" acquired by dave
"c" force-released: was held by carol
"b" released by dave`
	if got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

func TestDiffEventsInfersEventsFromStates(t *testing.T) {
	at := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	hold := func(token uint64, owner string) sema.Info {
		return sema.Info{Token: token, Owner: owner, Timeout: time.Minute, CreatedAt: at}
	}
	ticket := func(place int, owner string) sema.Ticket {
		return sema.Ticket{Position: place, Owner: owner, Since: at.Add(time.Duration(place) * time.Second)}
	}
	held := func(line []sema.Ticket, holders ...sema.Info) sema.Semaphore {
		return sema.Semaphore{Holders: holders, Holding: len(holders), Line: line, Waiting: len(line)}
	}
	a := hold(1, "a")
	b := hold(2, "b")
	free := sema.Semaphore{}
	for _, tc := range []struct {
		before, after sema.Semaphore
		ended         []sema.EndedHold
		want          string
	}{
		{free, held(nil, a), nil, "acquired by a"},
		{held(nil, a), free, nil, "released by a"},
		{held(nil, a), held(nil, b), nil, "released by a; acquired by b"},
		{held(nil, a), held(nil, b), []sema.EndedHold{{Info: a}}, "expired: was held by a; acquired by b"},
		{held(nil, a), free, []sema.EndedHold{{Info: a, Forced: true}}, "force-released: was held by a"},
		{held(nil, a), held([]sema.Ticket{ticket(1, "b")}, a), nil, "b is waiting at position 1"},
		{held([]sema.Ticket{ticket(1, "b")}, a), held(nil, b), nil, "released by a; acquired by b"},
		{held([]sema.Ticket{ticket(1, "b")}, a), held(nil, a), nil, "b left the queue"},
		{free, held(nil, hold(3, "\x1b[2J")), nil, `acquired by "\x1b[2J"`},
		{free, sema.Semaphore{Holders: []sema.Info{a}, Holding: 200, Line: []sema.Ticket{ticket(1, "b")}, Waiting: 300}, nil, "held by 200 clients; 300 waiting"},
		{held(nil, a), held(nil, a), nil, ""},
	} {
		if got := strings.Join(diffEvents(output.Printer{}, tc.before, tc.after, tc.ended, liveChange), "; "); got != tc.want {
			t.Errorf("from %+v to %+v: got %q, want %q", tc.before, tc.after, got, tc.want)
		}
	}
	if got := diffEvents(output.Printer{}, free, held(nil, a), nil, initialState); !regexp.MustCompile("^held by a since 2026-").MatchString(got[0]) {
		t.Errorf("initial state: got %q, want the holder and the time", got)
	}
}

func TestWatchJSONOfWaiterIsStable(t *testing.T) {
	waiter := sema.Ticket{Position: 1, Owner: "ann", Since: granted, Terms: sema.Terms{Permits: 4, Weight: 2},
		Also: sema.NewParts(sema.Part{Name: "b"})}
	var b strings.Builder
	change := sema.Change{Semaphores: []sema.Semaphore{{Name: "a", Line: []sema.Ticket{waiter}, Waiting: 1}}}
	must(t, changePrinter(output.Printer{W: &b, JSON: true})(change))
	if want := `"line":[{"position":1,"owner":"ann","since":"2026-01-02T03:04:05Z"}]`; !strings.Contains(b.String(), want) {
		t.Errorf("got %s, want %s", b.String(), want)
	}
}
