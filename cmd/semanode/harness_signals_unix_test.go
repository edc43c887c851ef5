//go:build unix

package main

import "syscall"

// Signals that tests send to the processes that they start.
const (
	sigStop = syscall.SIGSTOP
	sigCont = syscall.SIGCONT
	sigUser = syscall.SIGUSR1
)
