package oracle_test

import (
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/testkit/oracle"
)

func TestHTTPChecks(t *testing.T) {
	const (
		text, numbered, none   = oracle.TextAttempt, oracle.NumberedAttempt, oracle.NoAttempt
		acquire, wait, release = oracle.Acquire, oracle.Wait, oracle.Release
	)
	// Op 1 is another client's acquire, op 2 the acquire under test, and op 3 the release of token 1.
	h := newHistory(acquired("c2", 0, 0.1, 1), unknown(call("c1-http1", wait, 0, 60)), released("c2", 0, 60, 1))
	request := func(kind oracle.Kind, attempt oracle.AttemptKind, from, to float64, status int, token uint64) oracle.Request {
		r := oracle.Request{Op: 2, Kind: kind, Attempt: attempt, Node: "n1", Start: seconds(from), End: seconds(to), Status: status, Token: token}
		if kind == release && attempt == none {
			r.Op = 3
		}
		return r
	}
	timing := oracle.Timing{Leaderless: map[string][]oracle.Reachability{
		"n1": {{Machine: "c1", From: seconds(20), To: seconds(30), Limit: 3 * time.Second}},
	}}

	// Each journal has one entry per second.
	queued := newJournal(logAcquire(1), logWait(2))
	granted := newJournal(logAcquire(1), logWait(2), logRelease(1))
	freed := newJournal(logAcquire(1), logWait(2), logRelease(1), logRelease(2), logRelease(1))
	undone := newJournal(logAcquire(1), logWait(2), logRelease(1), logUndo(2))
	expired := newJournal(logAcquire(2), fsm.Command{Kind: fsm.Expire, Name: "a", Token: 1, Deadline: fsm.Time(timeout)})
	expired[1].At = timeout
	expired[1].Batch.Stamp.Clock = fsm.Time(timeout)
	noMemory := logAcquire(2)
	noMemory.Token = fsm.NoHold
	refused := newJournal(logAcquire(1), noMemory)
	minimum := logAcquire(1)
	minimum.Terms = &sema.Terms{AtLeast: time.Minute}
	kept := newJournal(minimum, logRelease(1), logRelease(1))

	type requests = []oracle.Request
	for _, c := range []struct {
		name     string
		journal  oracle.Journal
		requests requests
		want     string
	}{
		{"409 without a grant", queued, requests{request(wait, text, 1, 1.5, 409, 1)}, ""},
		{"409 before a grant", granted, requests{request(wait, text, 1, 1.5, 409, 1)}, "rejection is final"},
		{"409 after a grant", granted, requests{request(wait, text, 1, 2.5, 409, 1)}, "rejection is final"},
		{"409 after the release", freed, requests{request(wait, text, 3.5, 4, 409, 0)}, ""},
		{"409 for a numbered attempt before a grant", granted, requests{request(acquire, numbered, 1, 1.5, 409, 1)}, "rejection is final"},
		{"409 for a piece of a numbered wait", granted, requests{request(wait, numbered, 1, 1.5, 409, 1)}, ""},
		{"only 503 before a grant", granted, requests{request(wait, text, 1, 1.5, 503, 0)}, "rejection is final"},
		{"503 for a retry", granted, requests{request(wait, text, 1, 1.2, 504, 0), request(wait, text, 1.3, 1.5, 503, 0)}, ""},
		{"429 for a copy before the grant", granted, requests{request(wait, text, 1, 2.5, 429, 0), request(wait, text, 1, 2.5, 200, 2)}, ""},
		{"429 for a copy after the grant", granted, requests{request(wait, text, 1, 2.5, 200, 2), request(wait, text, 3, 4, 429, 0)}, "rejection is final"},
		{"501 without an upgrade", queued, requests{request(wait, text, 1, 2, 501, 0)}, "expected status"},
		{"409 that names the own lock", granted, requests{request(wait, numbered, 1, 2.5, 409, 2)}, "not blocked by itself"},
		{"410 after the release", freed, requests{request(wait, text, 3.5, 4, 410, 0)}, ""},
		{"410 without a grant", queued, requests{request(wait, text, 1, 1.5, 410, 0)}, "attempt finished"},
		{"410 while the lock is held", freed, requests{request(wait, text, 1, 2.5, 410, 0)}, "attempt finished"},
		{"410 after the node undid the grant", undone, requests{request(wait, text, 1, 3.5, 410, 0)}, "attempt finished"},
		{"410 after the caller canceled", undone, requests{request(release, numbered, 2.5, 3.1, 200, 0), request(wait, numbered, 4, 5, 410, 0)}, ""},
		{"410 for a numbered wait after a 429", refused, requests{request(wait, numbered, 2, 3, 410, 0)}, ""},
		{"410 for a text attempt after a rejection", refused, requests{request(wait, text, 2, 3, 410, 0)}, "attempt finished"},
		{"expiry a TTL after the request", expired, requests{request(acquire, text, 0, 0.1, 200, 1)}, ""},
		{"expiry less than a TTL after a retry", expired, requests{request(acquire, text, 5, 5.1, 200, 1)}, "retry renews"},
		{"200 for the release", freed, requests{request(release, none, 1.5, 2.5, 200, 1)}, ""},
		{"200 for a second release", freed, requests{request(release, none, 3.5, 4.5, 200, 1)}, "release is truthful"},
		{"200 for a release that the log lacks", queued, requests{request(release, none, 0.5, 4.5, 200, 1)}, "release is truthful"},
		{"200 for a second release within the minimum hold time", kept, requests{request(release, none, 1.5, 2.5, 200, 1)}, ""},
		{"504 soon after the leader is lost", queued, requests{request(wait, text, 1, 23, 504, 0)}, ""},
		{"no response without a leader", queued, requests{request(wait, text, 1, 24, 0, 0)}, "responds without a leader"},
		{"wait without an attempt and a leader", queued, requests{request(wait, none, 1, 30, 0, 0)}, ""},
		{"500", queued, requests{request(wait, text, 1, 2, 500, 0)}, "expected status"},
	} {
		t.Run(c.name, func(t *testing.T) {
			h.Requests = c.requests
			var want []string
			if c.want != "" {
				want = append(want, c.want)
			}
			r := oracle.HTTP(h, c.journal, oracle.Limits{Timing: &timing})
			if expect(t, r, want...); len(r.Skipped) > 0 {
				t.Errorf("skipped checks: %v", r)
			}
		})
	}
}
