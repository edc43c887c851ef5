//go:build !unix

package admincmd

import "os/exec"

// ownGroup does nothing: on this system a browser does not get the signals of the terminal.
func ownGroup(*exec.Cmd) {}
