package fsm_test

import (
	"errors"
	"math"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/fsm/internal/logv1"
)

func swap(steps ...fsm.SwapStep) fsm.Command {
	return fsm.Command{Kind: fsm.Swap, Swap: &fsm.SwapArgs{Steps: steps, Reclaim: true}}
}

func grant(name string, token uint64, ttl time.Duration) fsm.SwapStep {
	return fsm.SwapStep{Name: name, Token: token, Action: fsm.SwapGrant, Owner: "value", TTL: ttl}
}

func setTTL(name string, token uint64, ttl time.Duration) fsm.SwapStep {
	return fsm.SwapStep{Name: name, Token: token, Action: fsm.SwapSetTTL, TTL: ttl}
}

func end(name string, token uint64) fsm.SwapStep {
	return fsm.SwapStep{Name: name, Token: token, Action: fsm.SwapEnd}
}

// swapper applies one command per entry, and restores the machine from a snapshot after each.
type swapper struct {
	testing.TB
	m   *fsm.Machine
	now time.Duration
}

func newSwapper(tb testing.TB) *swapper { return &swapper{TB: tb, m: fsm.New()} }

func (s *swapper) run(c fsm.Command) fsm.Result {
	s.Helper()
	r := apply(s, s.m, entryOf(s, at(s.now), c))[0]
	s.m = restore(s, snapshotOf(s, s.m))
	if err := s.m.Examine(); err != nil {
		s.Fatal(err)
	}
	return r
}

// want runs a swap, checks its outcome, and returns the state of its first name.
func (s *swapper) want(applied bool, c fsm.Command) fsm.KeyState {
	s.Helper()
	r := s.run(c)
	if r.Err != nil || r.Swap.Applied != applied {
		s.Fatalf("swap %+v: got %+v, %v, want Applied %v", c.Swap.Steps, r.Swap, r.Err, applied)
	}
	return r.Swap.Keys[0]
}

func (s *swapper) wantErr(want error, c fsm.Command) {
	s.Helper()
	if r := s.run(c); !errors.Is(r.Err, want) {
		s.Fatalf("command of kind %d: got %+v, %v, want %v", c.Kind, r.Swap, r.Err, want)
	}
}

func (s *swapper) look(name string) fsm.KeyState {
	return s.run(swap(fsm.SwapStep{Name: name})).Swap.Keys[0]
}

// withSwapLocks returns a machine with a revoked swap lock "a", a lock "b" without a TTL, and a waiter for that.
func withSwapLocks(tb testing.TB) *fsm.Machine {
	s := newSwapper(tb)
	c := swap(grant("a", 0, time.Millisecond), grant("b", 0, fsm.NoTTL))
	c.Attempt = acquire("", 1, 1).Attempt
	c.Account = &fsm.Account{Identity: "gateway"}
	s.want(true, c)
	s.run(fsm.Command{Kind: fsm.Revoke, Name: "a", Token: 1, Timeout: time.Second})
	s.run(waiting("b", 2, 1))
	return s.m
}

func TestSwapFormatIsStable(t *testing.T) {
	c := swap(grant("a", 0, fsm.NoTTL), setTTL("b", 7, time.Second), end("c", 8), fsm.SwapStep{Name: "d", Token: 9, Deadline: 10})
	c.Swap.Full = true
	golden(t, "testdata/entry-v1-swap.golden", entryOf(t, at(time.Hour), c).Data)
	golden(t, "testdata/snapshot-v1-swap.golden", snapshotOf(t, withSwapLocks(t)))
}

func TestSwapNeverChangesNativeLocks(t *testing.T) {
	multi := withTerms(sema.Terms{Also: sema.NewParts(sema.Part{Name: "busy"})}, "a", 2, true)
	for name, commands := range map[string][]fsm.Command{
		"exclusive":  {acquire("a", 1, 1)},
		"shared":     {withTerms(sema.Terms{Shared: true}, "a", 1, false)},
		"permits":    {withTerms(sema.Terms{Permits: 5}, "a", 1, false)},
		"multi-lock": {multi},
		"reserved":   {acquire("busy", 1, 1), multi},
		"released":   {withTerms(sema.Terms{AtLeast: time.Hour}, "a", 1, false), {Kind: fsm.Release, Name: "a", Token: 1}},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSwapper(t)
			for _, c := range commands {
				s.run(c)
			}
			before := s.look("a")
			if !before.Native || (before.Token == fsm.ReservedToken) != (name == "reserved") {
				t.Fatalf("got %+v, want a native lock", before)
			}
			for _, token := range []uint64{0, before.Token, fsm.ReservedToken} {
				for _, p := range []fsm.SwapStep{grant("a", token, time.Hour), setTTL("a", token, 1), end("a", token)} {
					if after := s.want(false, swap(p, grant("other", 0, time.Hour))); after != before {
						t.Errorf("%+v changed %+v to %+v", p, before, after)
					}
				}
				s.want(token != 0, swap(fsm.SwapStep{Name: "a", Token: token}))
			}
			s.want(true, swap(fsm.SwapStep{Name: "other"}))
		})
	}
}

func TestSwapKeepsExpiredHoldsWhileOthersBlockTheName(t *testing.T) {
	s := newSwapper(t)
	s.run(withTerms(sema.Terms{Shared: true}, "a", 1, false))
	s.run(withTerms(sema.Terms{AtLeast: time.Hour}, "b", 2, false))
	s.now = 30 * time.Second
	s.run(withTerms(sema.Terms{Shared: true}, "a", 3, false))
	s.now = time.Minute
	if a, b := s.look("a"), s.look("b"); a.Token != 1 || a.Left != 30*time.Second || b.Token != 2 {
		t.Errorf("got %+v and %+v, want the first holders", a, b)
	}
	s.now = time.Hour
	s.want(true, swap(grant("a", 0, 1), grant("b", 0, 1)))
}

func TestSwapHandsOverToWaiters(t *testing.T) {
	for _, p := range []fsm.SwapStep{end("a", 1), grant("a", 0, time.Hour)} {
		s := newSwapper(t)
		s.want(true, swap(grant("a", 0, time.Second)))
		s.run(waiting("a", 1, 1))
		if p.Creates() {
			s.now = time.Second
		}
		r := s.run(swap(p))
		e := r.More.All()[0]
		if r.Swap.Applied == p.Creates() || !r.Swap.Keys[0].Native || e.Ended != 1 || e.Released == p.Creates() || e.Granted == nil {
			t.Errorf("%+v: got %+v with effect %+v, want a handoff", p, r.Swap, e)
		}
	}
}

func TestSwapAcceptsAnyTTL(t *testing.T) {
	s := newSwapper(t)
	s.now = time.Hour
	token := s.want(true, swap(grant("a", 0, time.Second))).Token
	for _, tc := range []struct {
		ttl, left time.Duration
		expires   time.Time
	}{
		{time.Millisecond, time.Millisecond, startTime.Add(time.Hour + time.Millisecond)},
		{fsm.NoTTL, fsm.NoTTL, time.Time{}},
		{1000 * time.Hour, 1000 * time.Hour, startTime.Add(1001 * time.Hour)},
		{math.MaxInt64, math.MaxInt64 - 1 - time.Hour, time.Unix(0, math.MaxInt64)},
	} {
		k := s.want(true, swap(setTTL("a", token, tc.ttl)))
		info := s.m.Look("a").Info
		if k.Token != token || k.Left != tc.left || info.Timeout != max(0, tc.ttl) || !info.ExpiresAt.Equal(tc.expires) {
			t.Errorf("%+v: got %+v, shown as %+v", tc, k, info)
		}
	}
}

func TestRevokedSwapLockCannotBeExtended(t *testing.T) {
	s := newSwapper(t)
	s.want(true, swap(grant("a", 0, time.Minute), grant("forever", 0, fsm.NoTTL)))
	s.wantErr(sema.ErrInvalid, fsm.Command{Kind: fsm.Revoke, Name: "forever", Token: 2})
	s.wantErr(nil, fsm.Command{Kind: fsm.ForceRelease, Name: "forever", Token: 2})
	s.wantErr(nil, fsm.Command{Kind: fsm.Revoke, Name: "a", Token: 1, Timeout: 10 * time.Second})
	s.now = 5 * time.Second
	s.wantErr(sema.ErrRevoked, swap(setTTL("a", 1, time.Hour)))
	s.wantErr(sema.ErrRevoked, swap(setTTL("a", 1, fsm.NoTTL)))
	token := s.want(true, swap(grant("a", 1, time.Minute))).Token
	s.now = 10 * time.Second
	s.wantErr(sema.ErrRevoked, swap(grant("b", 0, time.Hour), setTTL("a", token, time.Minute)))
	s.wantErr(sema.ErrRevoked, swap(grant("a", token, time.Minute)))
	s.want(true, swap(setTTL("a", token, time.Second), fsm.SwapStep{Name: "b"}))
	s.want(true, swap(end("a", token)))
}

func TestSwapRespectsQuotasAndCapacity(t *testing.T) {
	for _, quota := range []fsm.Account{{Identity: "i", Holds: 2}, {Identity: "i", AllHolds: 2}, {Identity: "i", AllNames: 2}} {
		s := newSwapper(t)
		charged := func(steps ...fsm.SwapStep) fsm.Command {
			c := swap(steps...)
			c.Account = &quota
			return c
		}
		s.wantErr(sema.ErrLimit, charged(grant("a", 0, 1), grant("b", 0, 1), grant("c", 0, 1)))
		s.want(true, charged(grant("a", 0, 1), grant("b", 0, 1)))
		full := charged(grant("a", 1, 1))
		full.Swap.Full = true
		s.want(true, full) // a replacement adds no lock
		full.Swap.Steps[0] = grant("c", 0, 1)
		if r := s.run(full).Swap; r.Applied || !r.Full || s.m.Usage("i").Holds != 2 {
			t.Errorf("got %+v and usage %+v, want a rejection and two locks", r, s.m.Usage("i"))
		}
	}
}

func TestSwapAttemptGrantsNothingToAnAcquire(t *testing.T) {
	s := newSwapper(t)
	native := acquire("a", 1, 1)
	c := swap(grant("a", 0, time.Hour))
	c.Attempt = native.Attempt
	s.want(true, c)
	s.wantErr(sema.ErrAttemptFinished, native)
	s.run(cancel("a", 1, 1))
	s.run(waiting("a", 1, 2))
	c.Attempt.Seq = 2
	s.wantErr(sema.ErrInvalid, c)
	if k := s.look("a"); k.Token != 1 {
		t.Errorf("got %+v, want the swap lock", k)
	}
}

func TestSwapIsWatchedAndObserved(t *testing.T) {
	m := fsm.New()
	var causes []sema.EndCause
	m.Observe(func(_ fsm.Progress, ended []fsm.Lock) {
		for _, l := range ended {
			causes = append(causes, l.End)
		}
	})
	w := m.Watch()
	steps := []fsm.SwapStep{grant("a", 0, time.Hour), setTTL("a", 1, fsm.NoTTL), grant("a", 1, 1), grant("a", 0, time.Hour), end("a", 3)}
	for i, p := range steps {
		apply(t, m, entryOf(t, at(time.Duration(i)*time.Second), swap(p)))
		if c := w.Take(); len(c.Held)+len(c.Free) != 1 || (len(c.Ended) == 1) != (i == 3) {
			t.Errorf("%+v: got changes %+v", p, c)
		}
	}
	if len(causes) != 3 || [3]sema.EndCause(causes) != [3]sema.EndCause{sema.EndReleased, sema.EndExpired, sema.EndReleased} {
		t.Errorf("got causes %v, want released, expired, released", causes)
	}
}

func TestRestoreDropsSwapLocks(t *testing.T) {
	dropped := withSwapLocks(t)
	succeeded := withSwapLocks(t)
	dropped.Drop("")
	if err := succeeded.Succeed(fsm.Succession{Generation: 1, DropHolds: true}); err != nil {
		t.Fatal(err)
	}
	if a, b := dropped.Counts(), succeeded.Counts(); a != (fsm.Counts{}) || b != (fsm.Counts{}) {
		t.Errorf("got %+v and %+v, want nothing", a, b)
	}
}

func TestInvalidSwapLockSnapshotIsRejected(t *testing.T) {
	whole := decodeSnapshot(t, snapshotOf(t, withSwapLocks(t)))
	var s *logv1.Snapshot
	hold := func(name byte) *logv1.Hold { return s.Semaphores[name-'a'].Holders[0] }
	for name, change := range map[string]func(){
		"a level without swaps":      func() { s.State.Level = fsm.LevelMulti },
		"a native lock without TTL":  func() { hold('b').Swap = false },
		"a deadline without TTL":     func() { hold('b').Deadline-- },
		"a TTL without deadline":     func() { hold('b').Timeout = 1 },
		"a negative TTL":             func() { hold('a').Timeout = -1 },
		"a deadline beyond the TTL":  func() { hold('a').Deadline++ },
		"a swap lock within a group": func() { s.Semaphores[0].Permits = 0 },
	} {
		s = proto.Clone(whole).(*logv1.Snapshot)
		change()
		m := fsm.New()
		err := m.Restore(readCloser(snapshotFile(t, s)))
		if err == nil {
			err = m.Examine()
		}
		if !errors.Is(err, fsm.ErrMalformed) {
			t.Errorf("%s: got %v, want ErrMalformed", name, err)
		}
	}
}

func TestInvalidSwapIsNeitherEncodedNorDecoded(t *testing.T) {
	for name, steps := range map[string][]fsm.SwapStep{
		"no steps":          nil,
		"too many steps":    make([]fsm.SwapStep, fsm.MaxSwapSteps+1),
		"a name twice":      {end("a", 1), end("a", 1)},
		"no name":           {end("", 1)},
		"no owner":          {{Name: "a", Action: fsm.SwapGrant, TTL: 1}},
		"a TTL of 0":        {grant("a", 0, 0)},
		"a negative TTL":    {setTTL("a", 1, -2)},
		"negative deadline": {{Name: "a", Deadline: -1}},
		"unknown action":    {{Name: "a", Action: fsm.SwapEnd + 1}},
	} {
		batch := fsm.Batch{Commands: []fsm.Command{swap(steps...)}}
		if _, err := fsm.AppendBatch(nil, batch); !errors.Is(err, sema.ErrInvalid) {
			t.Errorf("encode %s: got %v, want ErrInvalid", name, err)
		}
		if _, err := fsm.DecodeBatch(withEntryHeader(marshal(t, batchMessage(batch)))); !errors.Is(err, fsm.ErrMalformed) {
			t.Errorf("decode %s: got %v, want ErrMalformed", name, err)
		}
	}
}
