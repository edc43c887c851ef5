package main

import (
	"fmt"
	"io"
	"time"

	"github.com/semanode/sema/internal/telemetry/asynclog"
)

// A notifier writes progress messages without blocking. A direct write blocks while a pipe is full, or after Ctrl-S in
// a terminal, and must not delay a process that has to stop a command before its lock expires.
type notifier struct{ w *asynclog.Writer }

// newNotifier returns a notifier that writes to w.
func newNotifier(w io.Writer) notifier { return notifier{asynclog.NewWriter(w)} }

// say queues a line. It never blocks.
func (n notifier) say(line string) { fmt.Fprintln(n.w, line) }

// close waits briefly for the queued lines to be written.
func (n notifier) close() { n.w.Flush(300 * time.Millisecond) }
