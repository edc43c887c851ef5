//go:build darwin || dragonfly || freebsd || linux || netbsd || openbsd

package datadir

import (
	"syscall"
	"testing"
)

// A child process has a copy of every descriptor between fork and exec.
func TestClosedStoreIsUnlockedDespiteACopyOfItsDescriptor(t *testing.T) {
	t.Parallel()
	dir := restoreEmpty(t).Dir
	store, err := openBolt(dir, true)
	if err != nil {
		t.Fatal(err)
	}
	inherited, err := syscall.Dup(int(store.readOnly.Fd()))
	if err != nil {
		t.Fatal(err)
	}
	defer syscall.Close(inherited)
	if err := store.Close(); err != nil {
		t.Fatal(err)
	}
	if store, err = openBolt(dir, false); err != nil {
		t.Fatal(err)
	}
	if err := store.Close(); err != nil {
		t.Fatal(err)
	}
}
