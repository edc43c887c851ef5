package lockcmd

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cmd/semanode/internal/output"
	"github.com/semanode/sema/internal/core/nesting"
	"github.com/semanode/sema/internal/testutil"
)

var crossed = sema.Deadlock{Since: time.Unix(60, 0), Waiters: []sema.DeadlockWaiter{
	{Owner: "writer", WaitingFor: "a"}, {Owner: "reader", Holds: []string{"a", "b"}, WaitingFor: "a"}}}

func TestEnclosingLocksAreDeclared(t *testing.T) {
	env := map[string]string{holdsEnv: "a%2Fb/1/me second/1/me junk %ff/2/me c/3/you"}
	got := nesting.Of(enclosingHolds(func(key string) string { return env[key] }).declare(t.Context())).Locks()
	if want := []nesting.Lock{{Name: "c", Token: 3, Owner: "you"}, {Name: "a/b", Token: 1, Owner: "me"}}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestQuietLockReportsOnlyDeadlocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out testutil.Buffer
		l := &lockCmd{quiet: true, messages: output.NewNotifier(&out)}
		notify, stop := l.reportProgress()
		time.Sleep(2 * noResponseAfter)
		for i, d := range []*sema.Deadlock{nil, &crossed, &crossed, nil, nil} {
			notify(sema.Place{Position: 9 - i, Deadlock: d})
		}
		stop()
		l.messages.Flush()
		want := "semanode: " + crossed.String() + "\nsemanode: the deadlock is no longer reported; still waiting\n"
		if out.String() != want {
			t.Errorf("got %q, want %q", out.String(), want)
		}
	})
}

func TestGetPrintsDeadlocks(t *testing.T) {
	for json, wants := range map[bool][]string{
		false: {"deadlock: suspected since", "1. writer waits for a", "2. reader holds a, b and waits for a", "multi-lock"},
		true: {`"deadlocks":[{"since":"1970-01-01T00:01:00Z","waiters":[{"owner":"writer","holds":[],"waitingFor":"a"}`,
			`"message":"susp`},
	} {
		var out strings.Builder
		must(t, printDescription(output.Printer{W: &out, JSON: json}, description{deadlocks: []sema.Deadlock{crossed}}))
		for _, want := range wants {
			if !strings.Contains(strings.Join(strings.Fields(out.String()), ""), strings.ReplaceAll(want, " ", "")) {
				t.Errorf("the output does not contain %q:\n%s", want, &out)
			}
		}
	}
}
