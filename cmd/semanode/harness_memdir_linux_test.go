package main

import "golang.org/x/sys/unix"

// memoryDir returns a directory on a memory file system with space for the logs of all test nodes, or "" if there is
// none.
func memoryDir() string {
	const dir = "/dev/shm"
	var fs unix.Statfs_t
	if unix.Statfs(dir, &fs) != nil || unix.Access(dir, unix.W_OK) != nil || fs.Bavail*uint64(fs.Bsize) < 2<<30 {
		return ""
	}
	return dir
}
