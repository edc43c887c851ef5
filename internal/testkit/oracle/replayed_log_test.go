package oracle_test

import (
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/testkit/oracle"
)

// newJournal returns a journal with one command per entry and one entry per second, from second 0
// on.
func newJournal(commands ...fsm.Command) oracle.Journal {
	j := oracle.Journal{}
	for i, c := range commands {
		at := seconds(float64(i))
		j = append(j, oracle.Entry{Index: uint64(10 + i), Term: 1, At: at,
			Batch: fsm.Batch{Stamp: fsm.Stamp{Term: 1, Clock: fsm.Time(at)}, Commands: []fsm.Command{c}}})
	}
	return j
}

// attempt returns the attempt of op number n.
func attempt(n int) sema.Attempt {
	return sema.Attempt{Client: sema.ClientID{byte(n)}, Seq: 1, LowestOpen: 1}
}

func logAcquire(n int) fsm.Command {
	return fsm.Command{Kind: fsm.Acquire, Name: "a", Owner: ownerOf(n), Timeout: timeout, Attempt: attempt(n)}
}

func logWait(n int) fsm.Command {
	c := logAcquire(n)
	c.Wait = true
	return c
}

func logRelease(token uint64) fsm.Command {
	return fsm.Command{Kind: fsm.Release, Name: "a", Token: token}
}

func logUndo(n int) fsm.Command {
	return fsm.Command{Kind: fsm.Release, Name: "a", Attempt: attempt(n)}
}

func logCancel(n int) fsm.Command {
	return fsm.Command{Kind: fsm.Cancel, Name: "a", Attempt: attempt(n)}
}

// logAgain returns the next attempt of the same op.
func logAgain(n int) fsm.Command {
	c := logWait(n)
	c.Attempt.Seq = 2
	return c
}

func logTakeBack(n int, token uint64) fsm.Command {
	c := logCancel(n)
	c.Token = token
	return c
}

func TestJournalDetectsMissingGrant(t *testing.T) {
	h := newHistory(acquired("x", 0, 1, 1), released("x", 1, 2, 1), acquired("y", 2, 3, 2))
	expect(t, oracle.Check(h, newJournal(logAcquire(1), logRelease(1), logAcquire(3)), oracle.Limits{}))
	r := oracle.Check(h, newJournal(logAcquire(1), logRelease(1)), oracle.Limits{})
	expect(t, r, "nothing lost", "genuine")
	if !strings.Contains(r.String(), "token 2 was never granted") {
		t.Errorf("the report does not quote the log: %v", r)
	}
	// The journal has the same token for another owner.
	expect(t, oracle.NothingLost(h, newJournal(logAcquire(3), logRelease(1), logAcquire(1)), oracle.Limits{}), "nothing lost")
}

func TestJournalDetectsResponseBeforeGrant(t *testing.T) {
	j := newJournal(logAcquire(1)) // the entry is stored in second 0
	j[0].At = seconds(4)
	h := newHistory(unknown(acquired("x", 0, 1, 1)), showing(1, found("y", 2, 5, 1)))
	expect(t, oracle.Genuine(h, j, oracle.Limits{}))
	h = newHistory(unknown(acquired("x", 0, 1, 1)), showing(1, found("y", 2, 3, 1)))
	expect(t, oracle.Genuine(h, j, oracle.Limits{}), "genuine")
}

// Only the journal shows that an acquire of unknown outcome was granted, and undone before the next
// grant. So its call must have begun before that of the next one ended.
func TestJournalShowsUnseenHolds(t *testing.T) {
	h := newHistory(acquired("x", 0, 1, 1), released("x", 2, 3, 1), unknown(acquired("y", 0, 9, 0)), acquired("z", 8, 9, 3))
	expect(t, oracle.Linearizable(h, nil, oracle.Limits{}))
	j := newJournal(logAcquire(1), logRelease(1), logAcquire(3), logUndo(3), logAcquire(4))
	expect(t, oracle.Linearizable(h, j, oracle.Limits{}))
	early := newHistory(acquired("x", 0, 1, 1), released("x", 2, 3, 1), unknown(acquired("y", 5, 9, 0)), acquired("z", 3, 4, 3))
	expect(t, oracle.Linearizable(early, nil, oracle.Limits{}))
	expect(t, oracle.Linearizable(early, j, oracle.Limits{}), "linearizable")
}

func TestInvalidJournalIsReported(t *testing.T) {
	j := newJournal(logAcquire(1))
	j[0].Batch.Commands[0].Kind = 99
	r := oracle.Check(newHistory(), j, oracle.Limits{})
	expect(t, r, "nothing lost")
	if !strings.Contains(r.String(), "journal entry 10") {
		t.Errorf("the report does not name the entry: %v", r)
	}
}

func TestFIFOWithJournal(t *testing.T) {
	// Op 1 holds the lock. Op 2 is queued, then op 3 starts waiting and is served before op 2.
	overtaken := newHistory(acquired("x", 0, 1, 1), withPlace(waited("y", 2, 20, 3), 3, 1), waited("z", 4, 10, 2))
	inOrder := newHistory(acquired("x", 0, 1, 1), withPlace(waited("y", 2, 20, 2), 3, 1), waited("z", 4, 10, 3))
	for name, test := range map[string]struct {
		oracle.History
		oracle.Journal
		valid bool
	}{
		"in order":                  {inOrder, newJournal(logAcquire(1), logWait(2), logWait(3), logRelease(1), logRelease(2)), true},
		"out of order":              {overtaken, newJournal(logAcquire(1), logWait(2), logWait(3), logRelease(1), logRelease(2)), false},
		"waiter left and rejoined":  {overtaken, newJournal(logAcquire(1), logWait(2), logWait(3), logCancel(2), logWait(2), logRelease(1), logRelease(2)), true},
		"another waiter left":       {overtaken, newJournal(logAcquire(1), logWait(2), logWait(3), logCancel(3), logWait(3), logRelease(1)), false},
		"waiter gave up its ticket": {overtaken, newJournal(logAcquire(1), logWait(2), logWait(3), logUndo(2), logRelease(1)), true},
		"grant was revoked": {newHistory(acquired("x", 0, 1, 1), withPlace(waited("y", 2, 20, 4), 3, 1), waited("z", 4, 10, 3)),
			newJournal(logAcquire(1), logWait(2), logWait(3), logRelease(1), logTakeBack(2, 2), logRelease(3), logAgain(2)), true},
		"waiter left and returned when the lock was free": {overtaken, newJournal(logAcquire(1), logWait(2), logWait(3), logCancel(2), logRelease(1), logRelease(2), logWait(2)), true},
		"waiter is not in the log":                        {overtaken, newJournal(logAcquire(1), logWait(3), logRelease(1)), true},
		"a cancellation that found nothing to cancel":     {overtaken, newJournal(logAcquire(1), logCancel(2), logWait(2), logWait(3), logRelease(1)), false},
	} {
		t.Run(name, func(t *testing.T) {
			if r := oracle.FIFO(test.History, test.Journal, oracle.Limits{}); test.valid {
				expect(t, r)
			} else {
				expect(t, r, "first come, first served")
			}
		})
	}
}

// An expired lock must be reclaimed if a client is waiting. Periods without any entries do not count,
// because the leader was paused and could not be replaced.
func TestJournalDetectsLateReclaim(t *testing.T) {
	at := func(j oracle.Journal, seconds fsm.Time, c fsm.Command) oracle.Journal {
		e := newJournal(c)[0]
		e.Index = uint64(10 + len(j))
		e.At = time.Duration(seconds) * time.Second
		e.Batch.Clock = seconds * fsm.Time(time.Second)
		return append(j, e)
	}
	due := fsm.Time(timeout / time.Second)
	expire := fsm.Command{Kind: fsm.Expire, Name: "a", Token: 1, Deadline: fsm.Time(timeout)}
	limits := oracle.Limits{Overstay: 5 * time.Second}
	h := newHistory(acquired("x", 0, 1, 1))

	// Others are served, but not this one.
	j := at(at(oracle.Journal{}, 0, logAcquire(1)), 0, logWait(2))
	for s := range due + 6 {
		j = at(j, s, logRelease(99))
	}
	expect(t, oracle.ByTheLog(h, at(j, due+5, expire), limits))
	expect(t, oracle.ByTheLog(h, at(j, due+6, expire), limits), "by the log")

	// The cluster writes nothing from before the deadline until long after it, twice.
	j = at(at(oracle.Journal{}, 0, logAcquire(1)), 0, logWait(2))
	j = at(at(j, due+60, logRelease(99)), due+120, logRelease(99))
	for s := range fsm.Time(5) {
		j = at(j, due+121+s, logRelease(99))
	}
	expect(t, oracle.ByTheLog(h, at(j, due+125, expire), limits))
	expect(t, oracle.ByTheLog(h, at(j, due+126, expire), limits), "by the log")
}
