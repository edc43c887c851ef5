//go:build darwin || dragonfly || freebsd || linux

package disklog

import "golang.org/x/sys/unix"

// Room returns the size of a directory's file system, and how much of it is free for unprivileged
// processes, in bytes. Both are 0 if they are not known.
func Room(dir string) (free, size uint64) {
	var fs unix.Statfs_t
	if err := unix.Statfs(dir, &fs); err != nil {
		return 0, 0
	}
	block := uint64(fs.Bsize)
	return uint64(max(0, int64(fs.Bavail))) * block, uint64(fs.Blocks) * block
}
