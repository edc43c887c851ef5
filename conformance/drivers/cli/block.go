//go:build linux

package main

import (
	"fmt"
	"io"
	"os"
	"time"

	"github.com/semanode/sema/conformance/protocol"
)

// runBlock is the command under the lock. It prints heartbeats until its standard input ends or a signal stops it.
// A command cannot check its lock, so every moment at which it runs counts as a successful check.
func runBlock() {
	leave := make(chan struct{})
	go func() {
		defer close(leave)
		_, _ = io.Copy(io.Discard, os.Stdin)
	}()
	for {
		fmt.Println(os.Getenv("SEMA_TOKEN"), protocol.Now())
		select {
		case <-leave:
			return
		case <-time.After(protocol.CheckInterval):
		}
	}
}

// followBlock reads the output of runBlock and reports the first heartbeat as the start of the block. It returns the
// time of the last heartbeat, or zero if the block never ran.
func followBlock(heartbeats io.Reader, a *protocol.Acquisition) (last protocol.Micros) {
	for {
		var token uint64
		var at protocol.Micros
		if _, err := fmt.Fscanln(heartbeats, &token, &at); err != nil {
			return last
		}
		if last == 0 {
			a.Acquired(token, at)
		}
		last = at
	}
}
