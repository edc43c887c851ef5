//go:build !(darwin || dragonfly || freebsd || linux)

package disklog

// Room returns 0, as this system has no way to ask.
func Room(string) (free, size uint64) { return 0, 0 }
