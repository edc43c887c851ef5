//go:build unix

package main

import (
	"syscall"
	"testing"
)

// A suspended node stands in for a busy machine. The resulting warning must not fail the assertions that other tests use.
func TestLockSucceedsAfterSlowConnection(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 1)
	node := &lockProcess{process: c.processes[0]}
	node.suspend()
	l := &locks{t: t, endpoints: c.endpoints()}
	p := l.lock("job", nil, "echo done")
	p.waitForStderr("still trying")
	node.signal(syscall.SIGCONT)

	p.want(exitOK, "done\n")
	p.result().mustSucceed(t)
}
