//go:build !linux

package main

import "runtime"

// dataParent returns the directory in which [dataDir] creates directories, or "" for the default. Its path is short,
// because the status socket of a node must have a path of at most 103 bytes on macOS and the BSDs.
func dataParent() string {
	if runtime.GOOS == "windows" {
		return ""
	}
	return "/tmp"
}
