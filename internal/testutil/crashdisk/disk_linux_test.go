package crashdisk_test

import (
	"bytes"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/testutil/crashdisk"
)

const size = 16 << 20

func newDisk(t *testing.T) *crashdisk.Disk {
	t.Helper()
	if _, err := exec.LookPath("mkfs.ext4"); err != nil {
		testutil.Missing(t, "CRASHDISK", "%v", err)
	}
	d, err := crashdisk.New(t.TempDir(), size)
	if err != nil {
		testutil.Missing(t, "CRASHDISK", "crashdisk needs root and FUSE: %v", err)
	}
	t.Cleanup(func() {
		if err := d.Close(); err != nil {
			t.Error(err)
		}
	})
	if err := d.Format(size, 1024); err != nil {
		t.Fatal(err)
	}
	return d
}

func mount(t *testing.T, d *crashdisk.Disk) string {
	t.Helper()
	dir := t.TempDir()
	if err := d.Mount(dir, "noatime"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := crashdisk.Unmount(dir); err != nil {
			t.Error(err)
		}
	})
	return dir
}

// After a power cut, a file that was synced exists, and one that was not does not. If the disk
// ignores flushes, both are lost.
func TestPowerCut(t *testing.T) {
	testutil.Slow(t)
	for name, ignoresFlush := range map[string]bool{"honors flushes": false, "ignores flushes": true} {
		t.Run(name, func(t *testing.T) {
			d := newDisk(t)
			dir := mount(t, d)
			if ignoresFlush {
				d.IgnoreFlush()
			}
			synced := bytes.Repeat([]byte("synced"), 1000)
			for name, sync := range map[string]bool{"synced": true, "not": false} {
				f, err := os.Create(filepath.Join(dir, name))
				if err != nil {
					t.Fatal(err)
				}
				if _, err := f.Write(synced); err != nil {
					t.Fatal(err)
				}
				if sync {
					if err := f.Sync(); err != nil {
						t.Fatal(err)
					}
				}
				if err := f.Close(); err != nil {
					t.Fatal(err)
				}
			}
			states := crashdisk.Capture(func() {}, d)
			image, _, lost := states[0].Image(rand.New(rand.NewPCG(1, 3)))
			again := newDisk(t)
			again.Load(image)
			left := mount(t, again)
			got, err := os.ReadFile(filepath.Join(left, "synced"))
			if ignoresFlush == (err == nil && bytes.Equal(got, synced)) {
				t.Errorf("synced file: %d bytes, %v; %d sectors were lost", len(got), err, lost)
			}
			if got, err := os.ReadFile(filepath.Join(left, "not")); err == nil && bytes.Equal(got, synced) {
				t.Error("the unsynced file survived")
			}
		})
	}
}
