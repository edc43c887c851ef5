//go:build !linux

package host

import "os"

func describe(*Facts, string) {}

func syncData(f *os.File) error { return f.Sync() }

// Settle does nothing on this system.
func Settle() {}
