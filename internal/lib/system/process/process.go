// Package process checks for other processes on this host.
package process

// HasEnded reports whether the operating system confirms that no process has this ID. It delivers no signal, and returns
// false if the check is unavailable or denied.
func HasEnded(pid int) bool { return pid > 0 && hasEnded(pid) }
