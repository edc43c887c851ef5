package consensus

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/semanode/sema/internal/server/host"
)

// occupiedCPU is the clock of a process whose goroutines wait for a CPU whenever they read it.
type occupiedCPU struct {
	host.Clock
	wait time.Duration
}

func (c occupiedCPU) Monotonic() time.Duration {
	time.Sleep(c.wait)
	return 0
}

func TestOnlyTheTimeOnTheDiskMakesAWriteSlow(t *testing.T) {
	t.Parallel()
	const (
		limit         = 200 * time.Millisecond
		waitsPerWrite = 3 // before the write, and after each of two system calls
	)
	for name, test := range map[string]struct {
		disk, cpuWait time.Duration
		want          bool
	}{
		"fast disk":                  {disk: time.Millisecond},
		"just below the limit":       {disk: limit - time.Millisecond},
		"just above the limit":       {disk: limit + time.Millisecond, want: true},
		"fast disk, occupied CPU":    {disk: time.Millisecond, cpuWait: limit / 2},
		"fast disk, hardly any CPU":  {disk: time.Millisecond, cpuWait: 5 * limit},
		"slow disk, busy CPU":        {disk: 2 * limit, cpuWait: limit / 10, want: true},
		"hanging disk, occupied CPU": {disk: 25 * limit, cpuWait: limit, want: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := NewStore(StoreConfig{Clock: occupiedCPU{wait: test.cpuWait}, SlowWrite: limit})
			var during bool
			_ = s.timed(nil, func() error { // it returns this function's result
				time.Sleep(test.disk + waitsPerWrite*test.cpuWait)
				during = s.TooSlowToLead()
				return nil
			})
			time.Sleep(time.Minute)
			if after := s.TooSlowToLead(); during != test.want || after != test.want {
				t.Errorf("%s: slow is %v at the end of the write and %v later, want %v", name, during, after, test.want)
			}
		})
	}
}

// probedDisk is a disk on which probes are fast.
type probedDisk struct{ host.Disk }

func (probedDisk) Set(_, _ []byte) error { return nil }

func TestDiskStaysSlowWhileAWriteHangs(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const limit = 200 * time.Millisecond
		s := NewStore(StoreConfig{Disk: probedDisk{}, Clock: occupiedCPU{}, SlowWrite: limit, Timeout: time.Hour, Logger: hclog.NewNullLogger()})
		go s.WatchHealth(t.Context())
		write := s.startWriteTimer()
		for range 4 * quickProbes {
			time.Sleep(limit + time.Millisecond)
			if !s.TooSlowToLead() {
				t.Fatal("the disk counts as fast while a write hangs")
			}
		}
		write.stop()
		time.Sleep(2 * quickProbes * limit)
		if s.TooSlowToLead() {
			t.Error("the disk still counts as slow after the write has ended")
		}
	})
}
