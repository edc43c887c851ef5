//go:build !unix

package admincmd

import "os/exec"

// detach does nothing: on this system, a browser does not receive the terminal's signals.
func detach(*exec.Cmd) {}
