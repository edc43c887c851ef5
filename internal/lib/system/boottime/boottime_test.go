package boottime

import (
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semanode/sema/internal/testutil"
)

func TestElapsedRunsWithTheClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := Now()
		time.Sleep(time.Hour)
		if d := start.Elapsed(); d < time.Hour-5*time.Millisecond || d > time.Hour+5*time.Millisecond {
			t.Fatalf("an hour took %v", d)
		}
		if d := start.Until(2 * time.Hour); d < time.Hour-5*time.Millisecond || d > time.Hour+5*time.Millisecond {
			t.Fatalf("%v left of two hours", d)
		}
		if d := Now().Sub(start); d < time.Hour-5*time.Millisecond || d > time.Hour+5*time.Millisecond {
			t.Fatalf("an hour later is %v later", d)
		}
	})
}

func TestElapsedIncludesSuspension(t *testing.T) {
	start := Now()
	start.suspended -= time.Hour // as if the machine had been suspended for an hour since then
	if d := start.Elapsed(); d < time.Hour-time.Second {
		t.Fatalf("Elapsed = %v after an hour of suspension", d)
	}
	if d := Now().SuspendedSince(start); d < time.Hour-time.Second {
		t.Fatalf("SuspendedSince = %v, want 1h", d)
	}
	if now := Now(); now.SuspendedSince(now) != 0 {
		t.Fatal("got a suspension where there was none")
	}
}

// The measured suspension must stay constant, however busy the machine is. Otherwise a goroutine that
// wakes up when its lock expires could find a fraction of a millisecond left.
func TestSuspendedIsStable(t *testing.T) {
	first := suspended()
	var busy sync.WaitGroup
	for range 4 * runtime.GOMAXPROCS(0) {
		busy.Go(func() {
			for range testutil.Scale(2000, 20_000) {
				if now := suspended(); now != first {
					t.Errorf("suspended for %v, then for %v", first, now)
					return
				}
			}
		})
	}
	busy.Wait()
}

// The raw clock and Go's clock advance together, apart from a slew of up to 10%.
func TestRawClockAdvances(t *testing.T) {
	testutil.Slow(t)
	type reading struct{ before, raw, after time.Duration }
	read := func() (r reading) {
		r.before = time.Since(processStart)
		r.raw = Raw()
		r.after = time.Since(processStart)
		return r
	}
	first := read()
	for last := first; last.before-first.after < 200*time.Millisecond; {
		<-time.After(time.Millisecond)
		last = read()
		least, most := last.before-first.after, last.after-first.before
		if elapsed := last.raw - first.raw; elapsed < least-least/9-2*maxReading || elapsed > most+most/9+2*maxReading {
			t.Fatalf("in %v to %v the raw clock advanced by %v", least, most, elapsed)
		}
	}
}

func TestSlewedClock(t *testing.T) {
	SlewSlow(100_000)
	defer SlewSlow(0)
	synctest.Test(t, func(t *testing.T) {
		start := Now()
		raw := Raw()
		time.Sleep(10 * time.Second)
		if d := start.Elapsed(); d != 11*time.Second || Raw()-raw != d {
			t.Fatalf("after 10 s slewed by 10%%: Elapsed = %v, Raw advanced by %v, want 11s", d, Raw()-raw)
		}
	})
}

func BenchmarkNow(b *testing.B) {
	for b.Loop() {
		_ = Now()
	}
}
