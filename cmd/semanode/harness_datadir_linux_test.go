package main

import "golang.org/x/sys/unix"

// dataParent returns the directory in which [dataDir] creates directories: a memory file system with space for the logs
// of all test nodes, or "" for the default if there is none.
func dataParent() string {
	const dir = "/dev/shm"
	var fs unix.Statfs_t
	if unix.Statfs(dir, &fs) != nil || unix.Access(dir, unix.W_OK) != nil || fs.Bavail*uint64(fs.Bsize) < 2<<30 {
		return ""
	}
	return dir
}
