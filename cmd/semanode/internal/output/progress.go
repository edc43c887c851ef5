package output

import (
	"fmt"
	"io"
	"time"

	"github.com/semanode/sema/internal/lib/telemetry/asynclog"
)

// A Notifier writes progress messages without blocking. A direct write blocks while a pipe is full, or after Ctrl-S in
// a terminal, and must not delay a process that has to stop a command before its lock expires.
type Notifier struct{ w *asynclog.Writer }

func NewNotifier(w io.Writer) Notifier { return Notifier{asynclog.NewWriter(w)} }

// Println queues a line. It never blocks.
func (n Notifier) Println(line string) { fmt.Fprintln(n.w, line) }

// Flush waits briefly for the queued lines to be written.
func (n Notifier) Flush() {
	for range 10 { // in steps, so that a stall of this process does not use up the writer's time
		n.w.Flush(30 * time.Millisecond)
	}
}

// NewProgress returns a function that prints a percentage to w, at most once per second.
func NewProgress(w io.Writer) func(done, all uint64) {
	last := time.Now()
	return func(done, all uint64) {
		if time.Since(last) < time.Second {
			return
		}
		last = time.Now()
		fmt.Fprintf(w, "%d%% done\n", done*100/all)
	}
}
