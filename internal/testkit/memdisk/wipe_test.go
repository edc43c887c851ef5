package memdisk_test

import (
	"errors"
	"testing"
	"time"

	"github.com/semanode/sema/internal/testkit/memdisk"
)

// A wiped disk is like a new one, but keeps its faults.
func TestWipe(t *testing.T) {
	var disk memdisk.Disk
	full := errors.New("full")
	for range 2 {
		d := open(t, &disk)
		unfinished := prepare(t, d)
		disk.ForgetSync(time.Hour)
		noError(t, d.StoreLog(entry(4, "unsynced")))
		disk.ForgetSync(0)
		disk.FailWrites(full)
		disk.Wipe()
		wantErr(t, d.Set([]byte("vote"), []byte("new")), memdisk.ErrCut)
		wantErr(t, unfinished.Close(), memdisk.ErrCut)

		d = open(t, &disk)
		wantErr(t, d.StoreLog(entry(1, "new")), full)
		disk.FailWrites(nil)
		last, err := d.LastIndex()
		noError(t, err)
		want(t, "last index", last, uint64(0))
		_, err = d.Get([]byte("vote"))
		wantText(t, err, "not found")
		list, err := d.List()
		noError(t, err)
		want(t, "snapshots", len(list), 0)
		noError(t, d.Close())
	}
	disk.Wipe() // no handle is open
	want(t, "cuts", disk.Stats().Cuts, 3)
}
