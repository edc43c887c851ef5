//go:build linux

package main

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"time"

	"github.com/semanode/sema/tests/conformance/protocol"
)

// blockOrphan is the process that a [protocol.BlockBackground] leaves behind. Only a signal stops it.
const blockOrphan protocol.Block = "orphan"

// runBlock is the command under the lock. It prints heartbeats until its standard input ends or a signal stops it.
// A command cannot check its lock, so every moment at which it runs counts as a successful check.
//
// nested is the command line that a [protocol.BlockReentering] runs first.
func runBlock(block protocol.Block, every string, nested []string) error {
	interval, err := time.ParseDuration(every)
	if err != nil {
		return err
	}
	terminated := make(chan os.Signal, 1)
	switch block {
	case protocol.BlockGraceful:
		signal.Notify(terminated, syscall.SIGTERM)
	case protocol.BlockBackground:
		orphan := exec.Command(os.Args[0], blockArg, string(blockOrphan), every)
		orphan.Stdout = os.Stdout
		if err := orphan.Start(); err != nil {
			return err
		}
	case protocol.BlockReentering:
		cmd := exec.Command(nested[0], nested[1:]...)
		if output, err := cmd.CombinedOutput(); cmd.ProcessState.ExitCode() != exitDeadlock {
			return fmt.Errorf("the nested lock reported no deadlock: %v: %s", err, output)
		}
	}

	leave := make(chan struct{})
	if block != blockOrphan {
		go func() {
			defer close(leave)
			_, _ = io.Copy(io.Discard, os.Stdin)
		}()
	}
	for stopping := false; ; {
		fmt.Printf("%q %s %d %t\n", os.Getenv("SEMA_NAME"), os.Getenv("SEMA_TOKEN"), protocol.Now(), stopping)
		stopping = false
		select {
		case <-leave:
			return nil
		case <-terminated:
			stopping = true
		case <-time.After(interval):
		}
	}
}

// followBlock reads the output of runBlock and reports the first heartbeat as the start of the block. It returns the
// time of the last heartbeat, or zero if the block never ran.
func followBlock(heartbeats io.Reader, a *protocol.Acquisition) (last protocol.Micros) {
	for {
		var token uint64
		var at protocol.Micros
		var stopping bool
		if _, err := fmt.Fscanf(heartbeats, "%q %d %d %t\n", &a.Member, &token, &at, &stopping); err != nil {
			return last
		}
		if last == 0 {
			a.Acquired(token, at)
		}
		if stopping {
			a.Stopping()
		}
		last = max(last, at)
	}
}
