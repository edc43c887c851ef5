package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
)

// also returns the options of a multi-lock with the given further names.
func also(names ...string) sema.Terms { return sema.Terms{Also: sema.NewParts(parts(names...)...)} }

// parts returns an exclusive part for each name.
func parts(names ...string) []sema.Part {
	list := make([]sema.Part, len(names))
	for i, name := range names {
		list[i].Name = name
	}
	return list
}

// mustHold acquires a lock, and fails the test unless it is granted.
func mustHold(t testing.TB, svc sema.Service, name string, ttl time.Duration) sema.Info {
	t.Helper()
	info := acquire(t, svc, name, "holder", ttl)
	if info.Status != sema.Acquired {
		t.Fatalf("acquire %s: got %+v, want a grant", name, info)
	}
	return info
}

// A pendingWait is a queued AcquireWait of the owner "waiter".
type pendingWait struct {
	first  sema.Place
	cancel context.CancelFunc
	done   chan struct{} // closed after info and err are set
	info   sema.Info
	err    error
}

// beginWait starts a wait, and returns when it is queued.
func beginWait(t *testing.T, svc sema.Service, name string, ttl time.Duration) *pendingWait {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	w := &pendingWait{cancel: cancel, done: make(chan struct{})}
	places := make(chan sema.Place, 1)
	go func() {
		defer close(w.done)
		w.info, w.err = svc.(sema.Waiter).AcquireWait(ctx, name, "waiter", ttl, func(p sema.Place) {
			select {
			case places <- p:
			default:
			}
		})
	}()
	t.Cleanup(func() { <-w.done })
	select {
	case w.first = <-places:
	case <-w.done:
		t.Fatalf("wait for %s: got %+v, %v, want a queue position", name, w.info, w.err)
	}
	return w
}

// granted waits for the result, and fails the test unless it is a grant.
func (w *pendingWait) granted(t *testing.T) sema.Info {
	t.Helper()
	testutil.Receive(t, "the wait to end", w.done)
	if w.err != nil || w.info.Status != sema.Acquired {
		t.Fatalf("got %+v, %v, want a grant", w.info, w.err)
	}
	return w.info
}

// wantFree checks that names have no holder, reservation or waiter.
func wantFree(t *testing.T, n *cluster.Node, names ...string) {
	t.Helper()
	for _, name := range names {
		if info, err := n.Get(t.Context(), name); !errors.Is(err, sema.ErrNotFound) {
			t.Errorf("%s: got %+v, %v, want ErrNotFound", name, info, err)
		}
	}
}

// wantReserved checks that Get and List show one reservation, and no holder, of a name.
func wantReserved(t *testing.T, n *cluster.Node, name, waitingFor string) {
	t.Helper()
	check := func(read string, info sema.Info, all []sema.Reservation) {
		t.Helper()
		if info.Token != 0 || info.WaitingFor() != waitingFor || len(all) != 1 ||
			all[0].Owner != "waiter" || all[0].WaitingFor != waitingFor {
			t.Errorf("%s: got %+v with reservations %+v, want one that waits for %s", read, info, all, waitingFor)
		}
	}
	c := localClient(t, n)
	got, err := n.Backend().Get(t.Context(), sema.GetRequest{Name: name, Holders: 1})
	if err != nil || got.Reserved != 1 || got.Reclaimable() {
		t.Fatalf("get %s: %+v, %v", name, got, err)
	}
	check("get", got.Info, got.Reservations)
	for _, req := range []sema.ListRequest{{Prefix: name, Holders: 1}, {Within: []string{name}, Holders: 1}} {
		page, err := c.List(t.Context(), req)
		if err != nil || len(page.Infos) != 1 {
			t.Fatalf("list %+v: %+v, %v", req, page, err)
		}
		check("list", page.Infos[0], page.Reservations[name])
	}
}

func TestMultiLockTakesOneEntry(t *testing.T) {
	simulate(t, func(t *testing.T) {
		s := startWithMetrics(t, 1, nil)
		leader := s.leader()
		svc := s.client().WithTerms(also("b", "c", "d"))
		before := leader.LastIndex()
		info, err := svc.(sema.Waiter).AcquireWait(t.Context(), "a", "me", time.Minute, nil)
		if err != nil || len(info.Parts()) != 4 || info.Parts()[3].Fence != fmt.Sprint(info.Token) {
			t.Fatalf("got %+v, %v, want four names with fences", info.Parts(), err)
		}
		if n, err := leader.CommandEntries(before); n != 1 || err != nil {
			t.Errorf("got %d entries, %v, want 1", n, err)
		}
		s.wantSum(1, "sema_multi_locks")
		s.wantSum(4, "sema_holds")
		if err := svc.Release(t.Context(), "a"); err != nil {
			t.Fatal(err)
		}
		wantFree(t, leader, "a", "b", "c", "d")
	})
}

// All three features are rejected until the last node is upgraded, whichever node leads.
func TestLevelMultiWaitsForOlderNodes(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 3, func(c *cluster.Config) {
			if c.ID == "n3" {
				c.Host.Level = fsm.LevelMulti - 1
			}
		})
		c := localClient(t, h.nodes["n1"])
		held := mustHold(t, c, "held", time.Hour)
		try := func(name string, terms sema.Terms) func() error {
			return func() error { _, err := c.WithTerms(terms).Acquire(t.Context(), name, "me", time.Hour); return err }
		}
		features := map[string]func() error{
			"multi-lock":        try("a", also("b")),
			"busy multi-lock":   try("held", also("b2")),
			"maximum hold time": try("c", sema.Terms{AtMost: time.Hour}),
			"revocation":        func() error { _, err := revoke(h, h.nodes["n1"], "", "held", held.Token, 0); return err },
		}
		for _, id := range []string{"n3", "n2"} {
			testutil.Eventually(t, id+" leads", func() error {
				if h.leader().ID() == id {
					return nil
				}
				_, err := c.TransferLeadership(t.Context(), id)
				return errors.Join(errNoLeader, err)
			})
			for feature, use := range features {
				testutil.Eventually(t, feature+" is rejected", func() error {
					switch err := use(); {
					case errors.Is(err, sema.ErrOverloaded): // the leader has not polled the members yet
						return err
					case !errors.Is(err, sema.ErrUpgrading):
						t.Errorf("%s, led by %s: got %v, want ErrUpgrading", feature, id, err)
					}
					return nil
				})
			}
			wantFree(t, h.leader(), "a", "b", "b2", "c")
		}
		h.restartWith("n3", upgrade)
		h.awaitCurrentLevel()
		for feature, use := range features {
			testutil.Eventually(t, feature+" is accepted", use)
		}
	})
}

func TestWaiterBehindExpiredMultiLockIsServed(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 1, nil)
		c := h.client()
		mustHold(t, c.WithTerms(also("b", "c")), "a", time.Second)
		beginWait(t, c.Fork(), "c", time.Minute).granted(t)
		wantFree(t, h.leader(), "a", "b")
	})
}

// A multi-lock moves from queue to queue as the holders expire, and then expires itself.
func TestWaiterBehindReservationIsServed(t *testing.T) {
	simulate(t, func(t *testing.T) {
		s := startWithMetrics(t, 1, nil)
		c := s.client()
		mustHold(t, c, "b", 2*time.Second)
		mustHold(t, c, "c", 4*time.Second)
		multi := beginWait(t, c.WithTerms(also("b", "c")), "a", time.Second)
		if p := multi.first; p.Position != 1 || p.Holder.Name != "b" || p.Holder.Owner != "holder" {
			t.Errorf("got %+v, want the head of the queue of b", p)
		}
		wantReserved(t, s.leader(), "a", "b")
		s.wantSum(1, "sema_reservations")
		if info := acquire(t, c.Fork(), "a", "late", time.Minute); info.Status == sema.Acquired || info.WaitingFor() != "b" {
			t.Errorf("acquire of a reserved name: got %+v, want the reservation", info)
		}
		behind := beginWait(t, c.Fork(), "a", time.Minute)
		if p := behind.first; p.Position != 1 || p.Holder.WaitingFor() != "b" {
			t.Errorf("got %+v, want a position behind the reservation", p)
		}
		if first, second := multi.granted(t), behind.granted(t); first.Token >= second.Token {
			t.Errorf("got tokens %d and %d, want the multi-lock first", first.Token, second.Token)
		}
	})
}

func TestMultiLockPositionsFollowItsQueue(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := startHarness(t, 1, nil).client()
		mustHold(t, c, "a", 3*time.Second)
		mustHold(t, c, "b", 6*time.Second)
		beginWait(t, c.Fork(), "b", 3*time.Second)
		var places []string
		_, err := c.WithTerms(also("b")).(sema.Waiter).AcquireWait(testContext(t), "a", "me", time.Minute, func(p sema.Place) {
			places = append(places, fmt.Sprint(p.Holder.Name, p.Position))
		})
		if got := strings.Join(places, " "); err != nil || got != "a1 b2 b1" {
			t.Errorf("got positions %q, %v, want a1 b2 b1", got, err)
		}
	})
}

func TestReservationSurvivesFailoverAndSnapshot(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 3, func(c *cluster.Config) {
			c.SnapshotThreshold = 8
			c.SnapshotInterval = 50 * time.Millisecond
		})
		c := h.client()
		mustHold(t, c, "b", time.Hour)
		multi := beginWait(t, c.WithTerms(also("b")), "a", time.Hour)
		behind := beginWait(t, c.Fork(), "a", time.Hour)
		h.kill(h.leader().ID())
		wantReserved(t, h.leader(), "a", "b")

		for i := range 20 {
			mustHold(t, h.leader(), fmt.Sprint("x", i), time.Hour)
		}
		for id, n := range h.nodes {
			testutil.Until(t, id+" has a snapshot", func() bool { return n.LastSnapshot() != "0" })
		}
		for id := range h.nodes {
			h.kill(id)
		}
		for id := range h.cfgs {
			h.start(id)
		}
		h.leader()
		time.Sleep(time.Minute) // longer than the time that waiters have to reconnect
		wantReserved(t, h.leader(), "a", "b")
		if err := c.Release(t.Context(), "b"); err != nil {
			t.Fatal(err)
		}
		if _, err := c.ForceRelease(t.Context(), "b", multi.granted(t).Token); err != nil {
			t.Fatal(err)
		}
		behind.granted(t)
	})
}

func TestDisconnectedMultiLockLosesReservations(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 1, nil)
		leader := h.leader()
		c := h.client()
		mustHold(t, c, "c", time.Hour)
		terms := also("b", "c")
		ctx, disconnect := context.WithCancel(t.Context())
		defer disconnect()
		_, err := leader.Backend().Wait(ctx, wire.AcquireRequest{Name: "a", Owner: "waiter", Timeout: time.Hour, Terms: &terms,
			Attempt: sema.Attempt{Client: sema.ClientID{1}, Seq: 1}}, func(sema.Place) { disconnect() })
		if !errors.Is(err, sema.ErrOutcomeUnknown) {
			t.Fatalf("got %v, want ErrOutcomeUnknown", err)
		}
		beginWait(t, c.Fork(), "b", time.Hour).granted(t)
		wantFree(t, leader, "a")
	})
}

func TestWatchReportsReservations(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 1, nil)
		c := h.client()
		mustHold(t, c, "b", time.Hour)
		running := watchName(h, "", "a")
		multi := beginWait(t, c.WithTerms(also("b")), "a", time.Hour)
		watches := []func(string, func(sema.Semaphore) bool){running, watchName(h, "", "a")}
		for _, await := range watches {
			await("reserved", func(s sema.Semaphore) bool { return s.Reserved == 1 && s.Reservations[0].WaitingFor == "b" })
		}
		mustHold(t, c, "other", time.Hour) // causes a flush in which the reservation does not change
		time.Sleep(time.Second)
		multi.cancel()
		for _, await := range watches {
			await("free", sema.Semaphore.Free)
		}
	})
}

func TestPrefixReleaseEndsWholeMultiLocks(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 1, nil)
		c := h.client()
		mustHold(t, c.WithTerms(also("jobs/1", "jobs/2")), "other", time.Hour)
		mustHold(t, c, "kept", time.Hour)
		beginWait(t, c.WithTerms(also("kept")), "jobs/reserved", time.Hour)
		forcer := h.leader().Backend()
		counted, err := forcer.CountHolds(t.Context(), wire.HoldsRequest{Prefix: "jobs/"})
		if err != nil || counted.Holds != 2 {
			t.Fatalf("counted %+v, %v, want 2", counted, err)
		}
		ended, err := forcer.EndHolds(t.Context(), wire.HoldsRequest{Prefix: "jobs/", UpTo: counted.UpTo})
		if err != nil || ended != counted {
			t.Errorf("ended %+v, %v, want %+v", ended, err, counted)
		}
		wantFree(t, h.leader(), "other", "jobs/1", "jobs/2")
		wantReserved(t, h.leader(), "jobs/reserved", "kept")
	})
}

func TestRestoreKeepsOrDropsWholeMultiLocks(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 1, nil)
		c := h.client()
		mustHold(t, c.WithTerms(also("tmp/1", "b")), "a", time.Hour)
		kept := mustHold(t, c.WithTerms(also("d")), "c", time.Hour)
		if _, err := revoke(h, h.leader(), "", "d", kept.Token, 0); err != nil {
			t.Fatal(err)
		}
		beginWait(t, c.WithTerms(also("c", "tmp/2")), "e", time.Hour)
		beginWait(t, c.WithTerms(also("d")), "f", time.Hour)
		fresh, restored := h.restoreAll(takeBackup(t, c), func(rc *cluster.RestoreConfig) { rc.DropPrefixes = []string{"tmp/"} })
		if restored.Holds != 2 || restored.Dropped != 3 {
			t.Errorf("kept %d and dropped %d names, want 2 and 3", restored.Holds, restored.Dropped)
		}
		fresh.start("n1")
		leader := fresh.leader()
		wantFree(t, leader, "a", "b", "tmp/1", "e")
		wantReserved(t, leader, "f", "d")
		if _, err := localClient(t, leader).TouchToken(t.Context(), "c", kept.Token); !errors.Is(err, sema.ErrRevoked) {
			t.Errorf("renewal of the revoked lock: got %v, want ErrRevoked", err)
		}
	})
}

// Together the requests are several times as large as a log entry or a message.
func TestLargestMultiLocksDoNotOverflowEntries(t *testing.T) {
	testutil.Long(t)
	simulate(t, func(t *testing.T) {
		const requests = 1000
		s := startWithMetrics(t, 1, nil)
		c := s.client()
		var wg sync.WaitGroup
		services := make([]sema.Service, requests)
		names := make([][]string, requests)
		for i := range requests {
			for part := range sema.MaxParts {
				names[i] = append(names[i], fmt.Sprintf("%0*d", sema.MaxPartsBytes/sema.MaxParts, i*sema.MaxParts+part))
			}
			services[i] = c.WithTerms(also(names[i][1:]...))
			wg.Go(func() {
				info, err := services[i].Acquire(testContext(t), names[i][0], strings.Repeat("o", sema.MaxOwnerBytes), time.Hour)
				if err != nil || info.Status != sema.Acquired {
					t.Errorf("request %d: %v, %v", i, info.Status, err)
				}
			})
		}
		wg.Wait()
		s.wantSum(requests*sema.MaxParts, "sema_holds")
		if page, err := c.List(t.Context(), sema.ListRequest{Limit: sema.MaxPageSize}); err != nil || page.Next == "" {
			t.Errorf("list: got %d names, %v", len(page.Infos), err)
		}
		for i := range requests / 2 {
			wg.Go(func() {
				if err := services[i].Release(testContext(t), names[i][0]); err != nil {
					t.Errorf("release %d: %v", i, err)
				}
			})
		}
		wg.Wait()
		holds, err := c.CountHolds(t.Context(), "0")
		if err != nil {
			t.Fatal(err)
		}
		ended, err := c.ForceReleaseAll(t.Context(), holds, nil)
		if err != nil || ended != (client.Ended{Holds: requests / 2 * sema.MaxParts}) {
			t.Errorf("prefix release: got %+v, %v", ended, err)
		}
		s.wantSum(0, "sema_holds")
	})
}
