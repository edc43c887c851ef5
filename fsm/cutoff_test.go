package fsm_test

import (
	"errors"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
)

// eachMode runs a test for a request of each kind. All of them include the name "a".
func eachMode(t *testing.T, test func(t *testing.T, c *checker, names string)) {
	for _, names := range []string{"a", "a/3*2", "a/shared", "b a c/2"} {
		t.Run(names, func(t *testing.T) { test(t, newChecker(t, fsm.MaxEffects), names) })
	}
}

func expectCutoff(t *testing.T, r fsm.Result, reason sema.CutoffReason, at, in time.Duration) {
	t.Helper()
	if want := (sema.Cutoff{Reason: reason, At: startTime.Add(at), In: in}); r.Err != nil || r.Info.Cutoff() != want {
		t.Fatalf("got cutoff %+v and error %v, want %+v", r.Info.Cutoff(), r.Err, want)
	}
}

func expectRejectedRenewal(t *testing.T, r fsm.Result, reason sema.CutoffReason) {
	t.Helper()
	if cutoff, ok := errors.AsType[*sema.CutoffError](r.Err); !ok || cutoff.Reason != reason || !errors.Is(r.Err, sema.ErrNotHeld) {
		t.Fatalf("got error %v, want a CutoffError with reason %v", r.Err, reason)
	}
}

// The last renewal before the maximum gives a whole TTL, and the hold lasts until that has passed.
func TestMaxHoldTimeEndsRenewals(t *testing.T) {
	eachMode(t, func(t *testing.T, c *checker, names string) {
		expectCutoff(t, c.acquire("A", names, holdTimes(0, 5*time.Second)), sema.MaxHoldTime, 5*time.Second, 5*time.Second)
		c.acquire("B", "a")
		c.now = 5*time.Second - 1
		expectCutoff(t, c.on(fsm.Touch, "A", "a"), sema.MaxHoldTime, 5*time.Second, 1)
		c.now++
		expectRejectedRenewal(t, c.on(fsm.Touch, "A", "a"), sema.MaxHoldTime)
		c.now = 15*time.Second - 2
		if r := c.on(fsm.Expire, "A", "a"); r.Ended != 0 {
			t.Fatal("the hold expired before its deadline")
		}
		c.now++
		if r := c.on(fsm.Expire, "A", "a"); r.Ended == 0 || r.Stopped != sema.MaxHoldTime {
			t.Fatalf("got %+v, want the hold to end with MaxHoldTime", r)
		}
		c.expect("a: B")
	})
}

func TestMaxHoldTimeCountsFromGrant(t *testing.T) {
	eachMode(t, func(t *testing.T, c *checker, names string) {
		c.acquire("A", "a")
		c.acquire("B", names, holdTimes(0, time.Minute))
		c.now = time.Hour
		c.on(fsm.Release, "A", "a")
		expectCutoff(t, c.on(fsm.Touch, "B", "a"), sema.MaxHoldTime, time.Hour+time.Minute, time.Minute)
		if r := c.on(fsm.Release, "B", "a"); r.Stopped != 0 {
			t.Errorf("a hold that was released before its maximum reports %v", r.Stopped)
		}
	})
}

func TestRevokeKeepsLease(t *testing.T) {
	eachMode(t, func(t *testing.T, c *checker, names string) {
		c.acquire("A", names)
		c.acquire("B", "a")
		expectCutoff(t, c.revoke("A", "a", 0), sema.Revoked, 0, 0) // at cluster time 0, which snapshots omit
		expectRejectedRenewal(t, c.on(fsm.Touch, "A", c.requests["A"].Name), sema.Revoked)
		expectCutoff(t, c.run(c.requests["A"].Command), sema.Revoked, 0, 0)
		c.now = lockTTL - 1
		if r := c.on(fsm.Expire, "A", "a"); r.Ended != 0 {
			t.Fatal("the hold expired before its deadline")
		}
		if r := c.on(fsm.Release, "A", "a"); r.Err != nil || r.Stopped != sema.Revoked {
			t.Fatalf("got %+v, want the hold to end with Revoked", r)
		}
		if r := c.on(fsm.Touch, "B", "a"); r.Err != nil || r.Info.Cutoff() != (sema.Cutoff{}) {
			t.Fatalf("the next holder's renewal returned %+v", r)
		}
	})
}

func TestCutoffNeverRises(t *testing.T) {
	eachMode(t, func(t *testing.T, c *checker, names string) {
		c.acquire("A", names, holdTimes(0, time.Minute))
		expectCutoff(t, c.revoke("A", "a", time.Hour), sema.Revoked, time.Minute, time.Minute)
		expectCutoff(t, c.revoke("A", "a", 5*time.Second), sema.Revoked, 5*time.Second, 5*time.Second)
		c.now = 4 * time.Second
		expectCutoff(t, c.revoke("A", "a", 5*time.Second), sema.Revoked, 5*time.Second, time.Second)
		expectCutoff(t, c.on(fsm.Touch, "A", "a"), sema.Revoked, 5*time.Second, time.Second)
		c.now = 6 * time.Second
		expectCutoff(t, c.revoke("A", "a", time.Hour), sema.Revoked, 5*time.Second, 0)
		expectRejectedRenewal(t, c.on(fsm.Touch, "A", "a"), sema.Revoked)
	})
}

func TestMinimumHoldTimeOutlastsCutoff(t *testing.T) {
	eachMode(t, func(t *testing.T, c *checker, names string) {
		c.acquire("A", names, holdTimes(time.Minute, time.Second))
		c.acquire("B", "a")
		c.revoke("A", "a", 0)
		if r := c.on(fsm.Release, "A", "a"); !r.Finished || r.Deadline != fsm.Time(time.Minute) {
			t.Fatalf("got %+v, want the hold to last for a minute", r)
		}
		c.revoke("A", "a", 0) // must leave the finished hold intact
		c.now = time.Minute - 1
		if c.on(fsm.Query, "A", "a"); c.requests["B"].token != 0 {
			t.Fatal("the waiter was granted the lock before the minimum hold time elapsed")
		}
		c.now++
		c.on(fsm.Query, "A", "a")
		c.expect("a: B")
	})
}

func TestRevokeAffectsOnlyItsToken(t *testing.T) {
	c := newChecker(t, fsm.MaxEffects)
	c.acquire("A", "a/2")
	c.acquire("B", "a/2")
	c.acquire("C", "b")
	c.revoke("A", "a", 0)
	for _, tc := range []struct {
		owner, name string
		grace       time.Duration
		want        error
	}{
		{"C", "a", 0, sema.ErrNotHeld},
		{"B", "b", 0, sema.ErrNotHeld},
		{"B", "free", 0, sema.ErrNotFound},
		{"B", "a", -1, sema.ErrInvalid},
		{"B", "a", sema.MaxTimeout + 1, sema.ErrInvalid},
	} {
		if r := c.revoke(tc.owner, tc.name, tc.grace); !errors.Is(r.Err, tc.want) {
			t.Errorf("%+v: got %v", tc, r.Err)
		}
	}
	for owner, name := range map[string]string{"B": "a", "C": "b"} {
		if r := c.on(fsm.Touch, owner, name); r.Err != nil || r.Info.Cutoff() != (sema.Cutoff{}) {
			t.Errorf("the renewal of %s returned %+v", owner, r)
		}
	}
}
