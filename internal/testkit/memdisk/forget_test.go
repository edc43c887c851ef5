package memdisk_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/semanode/sema/internal/testkit/memdisk"
)

func TestForgetSync(t *testing.T) {
	for _, c := range []struct {
		name      string
		writeback time.Duration
		cutAfter  time.Duration
		lost      int
		left      string
	}{
		{"cut at once", 5 * time.Second, 0, 2, ""},
		{"cut just before", 5 * time.Second, 5*time.Second - 1, 2, ""},
		{"cut between", 5 * time.Second, 5 * time.Second, 1, "1a"},
		{"cut after", 5 * time.Second, 6 * time.Second, 0, "1a 2b"},
		{"another delay", time.Minute, time.Minute, 1, "1a"},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var disk memdisk.Disk
				d := open(t, &disk)
				disk.SetLatency(0, time.Minute)
				disk.ForgetSync(c.writeback)
				begun := time.Now()
				noError(t, d.StoreLog(entry(1, "a")))
				if c.cutAfter >= time.Second {
					advance(time.Second)
				}
				noError(t, d.StoreLog(entry(2, "b")))
				noError(t, d.Set([]byte("vote"), []byte("me")))
				snapshot(t, d, 2, "data")
				expectEntries(t, d, "1a 2b")
				if time.Since(begun) > time.Second {
					t.Fatal("a sync was waited for")
				}
				advance(c.cutAfter - time.Since(begun))
				want(t, "lost", disk.Cut(false), c.lost)
				expectEntries(t, open(t, &disk), c.left)
			})
		})
	}
}

func TestLaterSyncCoversForgottenOnes(t *testing.T) {
	var disk memdisk.Disk
	var j storeRecorder
	disk.OnStore(j.record)
	d := open(t, &disk)
	disk.ForgetSync(time.Hour)
	noError(t, d.StoreLog(entry(1, "a")))
	j.want(t, "a") // the write succeeded, although it was not synced
	disk.ForgetSync(0)
	noError(t, d.SetUint64([]byte("term"), 1))
	want(t, "lost", disk.Cut(false), 0)
	expectEntries(t, open(t, &disk), "1a")
	j.want(t, "a")
}

// Unsynced writes are visible to the next process, but a power failure can still discard them.
func TestForgottenWritesOutliveTheirHandle(t *testing.T) {
	var disk memdisk.Disk
	disk.ForgetSync(time.Hour)
	d := open(t, &disk)
	noError(t, d.StoreLog(entry(1, "a")))
	noError(t, d.Close())
	expectEntries(t, open(t, &disk), "1a")
	want(t, "lost", disk.Cut(false), 1)
	expectEntries(t, open(t, &disk), "")
}
