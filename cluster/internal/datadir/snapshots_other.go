//go:build !windows

package datadir

import "os"

// syncNewSnapshot does nothing, because raft has already synced the directory.
func syncNewSnapshot(string) error { return nil }

func removeSnapshot(path string) error { return os.RemoveAll(path) }
