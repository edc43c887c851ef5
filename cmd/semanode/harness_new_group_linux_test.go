package main

import (
	"os"
	"os/exec"
	"syscall"

	"github.com/semanode/sema/internal/lib/text/shellquote"
)

// newGroupArg makes the test binary execute its other arguments in a new process group.
const newGroupArg = "exec-in-new-process-group"

// inNewGroup is a prefix for a shell command that gives it a process group of its own. GNU's timeout does that too, but
// BusyBox's does not.
var inNewGroup = shellquote.Quote(os.Args[0]) + " " + newGroupArg

func init() {
	if len(os.Args) < 3 || os.Args[1] != newGroupArg {
		return
	}
	path, err := exec.LookPath(os.Args[2])
	if err != nil {
		panic(err)
	}
	if err := syscall.Setpgid(0, 0); err != nil {
		panic(err)
	}
	panic(syscall.Exec(path, os.Args[2:], os.Environ()))
}
