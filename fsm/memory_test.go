package fsm_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
)

// typicalName returns a name of a typical length, 24 bytes, in pseudorandom order.
func typicalName(i int) string {
	return fmt.Sprintf("jobs/%019d", uint64(i+1)*0x9E3779B97F4A7C15>>1)
}

// warmMachine returns an empty machine whose decoding buffer is already allocated, and the size of
// the heap with it.
func warmMachine(t *testing.T) (*fsm.Machine, uint64) {
	m := fsm.New()
	fill(t, m, fsm.MaxCommands, func(int) fsm.Command { return fsm.Command{Kind: fsm.Query} })
	heap() // pools are freed by the second collection
	return m, heap()
}

// The size that the state reports is close to the heap memory that it uses.
func TestBytesMatchesHeap(t *testing.T) {
	expensive(t)
	const many, limit = 5000, 15 // percent
	command := func(name, owner string, client int, seq uint64) fsm.Command {
		return fsm.Command{Kind: fsm.Acquire, Name: name, Owner: owner, Timeout: time.Hour,
			Attempt: sema.Attempt{Client: benchClient(client), Seq: seq, LowestOpen: seq}}
	}
	const owner = "worker@host-0001"
	for name, command := range map[string]func(i int) fsm.Command{
		"holds of one client":       func(i int) fsm.Command { return command(typicalName(i), owner, 0, uint64(i+1)) },
		"holds of as many clients":  func(i int) fsm.Command { return command(typicalName(i), owner, i, 1) },
		"names in ascending order":  func(i int) fsm.Command { return command(fmt.Sprintf("jobs/%019d", i), owner, 0, uint64(i+1)) },
		"shortest names and owners": func(i int) fsm.Command { return command(fmt.Sprintf("%x", i), "o", 0, uint64(i+1)) },
		"longest names and owners": func(i int) fsm.Command {
			return command(typicalName(i)+strings.Repeat("n", sema.MaxNameBytes-24), strings.Repeat("o", sema.MaxOwnerBytes), 0, uint64(i+1))
		},
		"tickets": func(i int) fsm.Command {
			c := command(typicalName(i%100), owner, i, 1)
			c.Wait = true
			return c
		},
		"open outcomes": func(i int) fsm.Command {
			c := command("name", owner, i/500, uint64(i%500+1))
			c.Attempt.LowestOpen = 1
			return c
		},
	} {
		t.Run(name, func(t *testing.T) {
			m, before := warmMachine(t)
			fill(t, m, many, command)
			used := float64(heap() - before)
			reported := float64(m.Bytes())
			t.Logf("%.0f bytes each on the heap, %.0f reported", used/many, reported/many)
			if d := 100 * (reported/used - 1); d > limit || d < -limit {
				t.Errorf("the reported size differs from the heap by %+.0f%%", d)
			}
			runtime.KeepAlive(m)
		})
	}
}

// The size that the state reports for groups is close to the heap memory that they use.
func TestBytesMatchesHeapForGroups(t *testing.T) {
	expensive(t)
	const many, limit = 2000, 25 // percent
	for name, command := range map[string]func(i int) fsm.Command{
		"readers of one name":   func(i int) fsm.Command { return withTerms(sema.Terms{Shared: true}, "a", i, false) },
		"one holder per name":   func(i int) fsm.Command { return withTerms(sema.Terms{Permits: 4}, typicalName(i), i, false) },
		"four holders per name": func(i int) fsm.Command { return withTerms(sema.Terms{Permits: 4}, typicalName(i/4), i, false) },
		"multi-locks of two names": func(i int) fsm.Command {
			return multiAcquire("owner", i, sema.Part{Name: typicalName(2 * i)}, sema.Part{Name: typicalName(2*i + 1)})
		},
		"multi-locks of shared names": func(i int) fsm.Command {
			return multiAcquire("owner", i, parseParts("a/shared b/shared c/shared")...)
		},
		"reservations behind a lock": func(i int) fsm.Command {
			return multiAcquire("owner", i, sema.Part{Name: typicalName(2 * i)}, sema.Part{Name: typicalName(2*i + 1)}, sema.Part{Name: "a"})
		},
		"readers behind a lock": func(i int) fsm.Command {
			if i == 0 {
				return withTerms(sema.Terms{}, "a", i, false)
			}
			return withTerms(sema.Terms{Shared: true}, "a", i, true)
		},
	} {
		t.Run(name, func(t *testing.T) {
			m, before := warmMachine(t)
			fill(t, m, many, command)
			used := float64(heap() - before)
			reported := float64(m.Bytes())
			t.Logf("%.0f bytes each on the heap, %.0f reported", used/many, reported/many)
			d := 100 * (reported/used - 1)
			// A waiter is charged for its future hold.
			tooHigh := d > limit && !strings.HasSuffix(name, "behind a lock")
			if d < -limit || tooHigh {
				t.Errorf("the reported size differs from the heap by %+.0f%%", d)
			}
			runtime.KeepAlive(m)
		})
	}
}

// A recorded outcome uses memory until the client acknowledges it.
func TestBytesOfEndedHolds(t *testing.T) {
	m := fsm.New()
	step := func(what string, clock time.Duration, c fsm.Command) uint64 {
		t.Helper()
		apply(t, m, entryOf(t, at(clock), c))
		if got, want := m.Bytes(), m.Recount(); got != want {
			t.Errorf("%s: %d bytes, want %d from a recount", what, got, want)
		}
		return m.Bytes()
	}
	renewal := fsm.Command{Kind: fsm.Touch, Name: "none", Token: 1, Attempt: sema.Attempt{Client: clientID(2), LowestOpen: 1}}
	known := step("a client", 0, renewal)
	step("a hold", 0, acquire("a", 0, 0))
	end := acquire("a", 2, 1)
	end.Token = 1
	end.Deadline = fsm.Time(10 * time.Second)
	if got := step("reclaimed", 10*time.Second, end); got <= known+100 {
		t.Errorf("%d bytes with an ended hold in an outcome, want well above %d", got, known)
	}
	renewal.Attempt.LowestOpen = 2
	if got := step("acknowledged", 10*time.Second, renewal); got != known {
		t.Errorf("%d bytes, want %d as before", got, known)
	}
	if got := step("client discarded", 3*fsm.ClientRetention, fsm.Command{Kind: fsm.Query, Name: "a"}); got != 0 {
		t.Errorf("an empty state uses %d bytes, want 0", got)
	}
}

// KnowsAttempt and KnowsClient are checked at each stage of two attempts.
func TestKnowsAttemptAndClient(t *testing.T) {
	m := fsm.New()
	first := acquire("a", 1, 1)
	second := waiting("a", 2, 1)
	knows := func(when string, first1, second1, client2 bool) {
		t.Helper()
		if got := m.KnowsAttempt("a", first.Attempt); got != first1 {
			t.Errorf("%s: KnowsAttempt(first) = %v", when, got)
		}
		if got := m.KnowsAttempt("a", second.Attempt); got != second1 {
			t.Errorf("%s: KnowsAttempt(second) = %v", when, got)
		}
		if got := m.KnowsClient(second.Attempt.Client); got != client2 {
			t.Errorf("%s: KnowsClient(second) = %v", when, got)
		}
	}
	knows("before", false, false, false)
	apply(t, m, entryOf(t, at(0), first))
	knows("first granted", true, false, false)
	apply(t, m, entryOf(t, at(0), second))
	knows("second queued", true, true, true)
	apply(t, m, entryOf(t, at(3*fsm.ClientRetention)))
	knows("clients discarded", true, true, false)
	apply(t, m, entryOf(t, at(3*fsm.ClientRetention), fsm.Command{Kind: fsm.ForceRelease, Name: "a", Token: 1}))
	knows("second granted", false, true, true)
	apply(t, m, entryOf(t, at(3*fsm.ClientRetention), fsm.Command{Kind: fsm.ForceRelease, Name: "a", Token: 2}))
	knows("second ended", false, true, true)
	gone := second.Attempt
	gone.LowestOpen = 2
	apply(t, m, entryOf(t, at(3*fsm.ClientRetention), fsm.Command{Kind: fsm.Touch, Name: "a", Token: 2, Attempt: gone}))
	knows("second acknowledged", false, true, true)
	if m.KnowsAttempt("a", sema.Attempt{}) || m.KnowsClient(sema.ClientID{}) {
		t.Error("the zero attempt or client is reported as known")
	}
	if n := testing.AllocsPerRun(100, func() { m.KnowsAttempt("a", second.Attempt); m.KnowsClient(second.Attempt.Client) }); n > 0 {
		t.Errorf("%v allocations", n)
	}
}

// A snapshot that exceeds the memory limit is not restored, wherever in the file it reaches the limit.
// The error reports the size of the whole state.
func TestMemoryLimitRejectsSnapshot(t *testing.T) {
	testMemoryLimit(t, withAccounts(t), 7)
	testMemoryLimit(t, withMultiLocks(t).m, 149)
}

func testMemoryLimit(t *testing.T, full *fsm.Machine, step uint64) {
	snapshot := snapshotOf(t, full)
	needed := full.Bytes()
	m := held(t, "a")
	before := snapshotOf(t, m)
	for allowed := uint64(1); allowed < needed; allowed += step {
		m.SetMemoryLimit(allowed)
		var limitErr *fsm.MemoryLimitError
		if err := m.Restore(readCloser(snapshot)); !errors.As(err, &limitErr) || *limitErr != (fsm.MemoryLimitError{Needed: needed, Allowed: allowed}) {
			t.Fatalf("allowed %d of %d bytes: %v", allowed, needed, err)
		}
	}
	if string(snapshotOf(t, m)) != string(before) || m.Err() != nil {
		t.Errorf("a rejected snapshot changed or stopped the machine: %v", m.Err())
	}
	damaged := append([]byte(nil), snapshot...)
	damaged[len(damaged)-1] ^= 1
	if err := m.Restore(readCloser(damaged)); !errors.Is(err, fsm.ErrMalformed) {
		t.Errorf("corrupt snapshot over the limit: got %v, want ErrMalformed", err)
	}
	for _, allowed := range []uint64{needed, 0} {
		m.SetMemoryLimit(allowed)
		if err := m.Restore(readCloser(snapshot)); err != nil || m.Bytes() != needed {
			t.Errorf("allowed %d: %v, %d bytes of %d", allowed, err, m.Bytes(), needed)
		}
	}
}

// A snapshot that exceeds the memory limit is not built in memory either.
func TestMemoryLimitBoundsHeapDuringRestore(t *testing.T) {
	expensive(t)
	full, _ := withHolds(t, 10_000)
	snapshot := snapshotOf(t, full)
	inUse := func(allowed uint64) uint64 {
		before := heap()
		m := fsm.New()
		end := &atEnd{Reader: bytes.NewReader(snapshot)}
		m.SetMemoryLimit(allowed)
		if err := m.Restore(io.NopCloser(end)); (err == nil) != (allowed == 0) {
			t.Errorf("allowed %d: %v", allowed, err)
		}
		return end.heap - min(before, end.heap)
	}
	little := inUse(full.Bytes() / 10)
	all := inUse(0)
	if little > all/4 {
		t.Errorf("%d bytes in use with a limit of a tenth of the state, and %d without a limit", little, all)
	}
	runtime.KeepAlive(full)
}

// atEnd is a reader that measures the heap when it reaches the end of its data.
type atEnd struct {
	*bytes.Reader
	heap uint64
}

func (r *atEnd) Read(p []byte) (int, error) {
	if r.Len() == 0 {
		r.heap = heap()
	}
	return r.Reader.Read(p)
}

func TestEntryOverMemoryLimitStopsMachine(t *testing.T) {
	for name, apply := range map[string]func(*fsm.Machine, fsm.Batch) error{
		"Apply": func(m *fsm.Machine, b fsm.Batch) error {
			err, _ := m.Apply(entryOf(t, b.Stamp, b.Commands...)).(error)
			return err
		},
		"ApplyOwn": func(m *fsm.Machine, b fsm.Batch) error {
			err, _ := m.ApplyOwn(entryOf(t, b.Stamp, b.Commands...), b, nil).(error)
			return err
		},
		"Follow": func(m *fsm.Machine, b fsm.Batch) error { return m.Follow(entryOf(t, b.Stamp, b.Commands...)) },
	} {
		t.Run(name, func(t *testing.T) {
			m := held(t, "a", "b")
			m.SetMemoryLimit(m.Bytes())
			if err := apply(m, fsm.Batch{Stamp: at(time.Second), Commands: []fsm.Command{{Kind: fsm.Query, Name: "a"}}}); err != nil {
				t.Fatalf("entry that uses no memory: %v", err)
			}
			err := apply(m, fsm.Batch{Stamp: at(time.Second), Commands: []fsm.Command{acquire("c", 0, 0)}})
			if limitErr, ok := errors.AsType[*fsm.MemoryLimitError](err); !ok || limitErr.Needed != m.Bytes() || !errors.Is(m.Err(), limitErr) {
				t.Errorf("got %v and Err %v, want a MemoryLimitError from both", err, m.Err())
			}
		})
	}
}
