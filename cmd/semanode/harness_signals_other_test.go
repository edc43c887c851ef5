//go:build !unix

package main

import "syscall"

// These signals do not exist on this system. Tests that use them compile, but fail when they send one.
const (
	sigStop = syscall.Signal(-1 - iota)
	sigCont
	sigUser
)
