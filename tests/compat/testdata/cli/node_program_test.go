package main

import (
	"os"
	"syscall"
)

// The script check adds this file to the tests of a release's cmd/semanode. Those tests start their own binary as
// semanode. If they start a node, init replaces the process with $SEMA_NODE_PROGRAM.
func init() {
	if os.Getenv("SEMA_TEST_PROCESS") == "1" && len(os.Args) > 1 && (os.Args[1] == "serve" || os.Args[1] == "dev") {
		panic(syscall.Exec(os.Getenv("SEMA_NODE_PROGRAM"), os.Args, os.Environ()))
	}
}
