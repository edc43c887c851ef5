package history

import (
	"fmt"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/testutil"
)

const (
	smallLimit = 1_000_000
	// overflowing is a number of records that exceeds smallLimit.
	overflowing = 25_000
	// quickly is an interval at which that many locks end within an hour, and all get a record.
	quickly = 100 * time.Millisecond
)

func newSmallNode(t *testing.T, options ...func(*Config)) *node {
	testutil.Slow(t)
	return newNode(t, append(options, func(c *Config) { c.MaxBytes = smallLimit })...)
}

// withDiskRoom limits the space that the disk has for the files.
func withDiskRoom(t *testing.T, room int64) func(*Config) {
	return func(c *Config) {
		c.Spare = func() int64 {
			sizes, err := c.Dir.List()
			if err != nil {
				t.Error(err)
			}
			spare := room
			for _, size := range sizes {
				spare -= size
			}
			return spare
		}
	}
}

// fill adds records to a stream, one per interval. It checks the size limit after each block.
func (n *node) fill(stream, records int, interval time.Duration) {
	n.t.Helper()
	for i := range records {
		name := "pool"
		if stream == quiet {
			name = fmt.Sprint("account/", i%100)
		}
		n.inject(name, time.Second, sema.EndReleased)
		n.pass(interval)
		if i%100 == 0 {
			n.sync()
		}
		if size := n.Stats.Bytes.Load(); size > n.config.MaxBytes {
			n.t.Fatalf("the files have %d bytes, and the limit is %d", size, n.config.MaxBytes)
		}
	}
	n.sync()
}

// expectUsage checks that the files of each stream take at least a percentage of the size limit.
func (n *node) expectUsage(quietPercent, busyPercent int64) {
	n.t.Helper()
	sizes, err := n.config.Dir.List()
	n.check(err)
	for stream, want := range [streams]int64{quiet: quietPercent, busy: busyPercent} {
		var used int64
		for name, size := range sizes {
			if fileNumber(stream, name) != 0 {
				used += size
			}
		}
		if got := 100 * used / n.config.MaxBytes; got < want {
			n.t.Errorf("the %s stream has %d%% of the space, want at least %d%%", streamNames[stream], got, want)
		}
	}
}

func (n *node) expectTooSmall(want bool) {
	n.t.Helper()
	if got := n.Stats.TooSmall.Load(); got != want {
		n.t.Errorf("TooSmall is %t, want %t", got, want)
	}
}

func TestStreamUsesFreeSpaceUntilTheOtherNeedsIt(t *testing.T) {
	for first, second := range [streams]int{quiet: busy, busy: quiet} {
		t.Run(streamNames[first], func(t *testing.T) {
			n := newSmallNode(t)
			n.fill(first, overflowing, quickly)
			var alone [streams]int64
			alone[first] = 90
			n.expectUsage(alone[quiet], alone[busy])
			for _, stream := range []int{second, first} {
				n.fill(stream, overflowing, quickly)
				n.expectUsage(68, 22) // each share, less one file
			}
		})
	}
}

func TestOldFilesAreDeletedBeforeRecentOnes(t *testing.T) {
	n := newSmallNode(t)
	n.fill(busy, 3000, quickly)
	n.pass(n.config.MaxAge - 2*time.Hour)
	n.inject("nightly-report", time.Second, sema.EndReleased)
	for n.Stats.Bytes.Load() < smallLimit*98/100 {
		n.fill(quiet, 100, quickly)
	}
	n.Close(true)
	n.pass(3 * time.Hour)
	n.config.MaxBytes = smallLimit * 95 / 100 // both limits are now exceeded
	n.start()
	if records := n.query(sema.HistoryQuery{Prefix: "nightly-report"}).Records; len(records) != 1 {
		t.Errorf("the job has %d records, want 1", len(records))
	}
	n.expectTooSmall(false)
}

func TestRecordingContinuesOnSmallDisk(t *testing.T) {
	for stream, room := range [streams]int64{quiet: smallLimit * 9 / 10, busy: smallLimit / 2} {
		t.Run(streamNames[stream], func(t *testing.T) {
			n := newSmallNode(t, withDiskRoom(t, room))
			n.fill(stream, overflowing, quickly)
			const newest = 2000
			records := n.query(sema.HistoryQuery{Since: n.now().Add(-newest * quickly), Limit: maxLimit}).Records
			if dropped := n.Stats.Dropped.Load(); len(records) != newest || dropped != 0 {
				t.Errorf("%d of the newest %d locks have a record, and %d were dropped", len(records), newest, dropped)
			}
			n.expectTooSmall(false) // a higher limit would not help
		})
	}
}

func TestTooSmallOnlyIfRecentQuietRecordsWereDeleted(t *testing.T) {
	for name, c := range map[string]struct {
		stream   int
		interval time.Duration
		maxAge   time.Duration
		want     bool
	}{
		"quiet records":            {quiet, quickly, 30 * day, true},
		"busy records":             {busy, quickly, 30 * day, false},
		"records older than a day": {quiet, 10 * time.Second, 30 * day, false},
		"age limit of a day":       {quiet, quickly, day, false},
	} {
		t.Run(name, func(t *testing.T) {
			n := newSmallNode(t, func(cfg *Config) { cfg.MaxAge = c.maxAge })
			n.fill(c.stream, overflowing, c.interval)
			if gaps := n.query(sema.HistoryQuery{Prefix: "other"}).Coverage.Gaps; len(gaps) == 0 {
				t.Fatal("nothing was deleted")
			}
			n.expectTooSmall(c.want)
		})
	}
}

func TestTooSmallLastsForADay(t *testing.T) {
	n := newSmallNode(t)
	n.fill(quiet, overflowing, quickly)
	n.pass(23 * time.Hour)
	n.sync()
	n.expectTooSmall(true)
	n.pass(time.Hour)
	n.sync()
	n.expectTooSmall(false)
}
