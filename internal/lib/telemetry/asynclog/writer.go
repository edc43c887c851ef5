package asynclog

import (
	"bytes"
	"fmt"
	"io"
	"time"
)

// Writer wraps an output that may block, so that its callers never do. The data of each Write is one
// line, which is written or dropped as a whole. A Writer is safe for concurrent use.
type Writer struct {
	to io.Writer
	q  *queue
}

// NewWriter returns a Writer. It reports dropped lines in plain text, unless [Writer.OnLost] is called.
func NewWriter(to io.Writer) *Writer {
	w := &Writer{to, new(queue)}
	w.OnLost(func(to io.Writer, lines uint64) { fmt.Fprintf(to, "dropped %d log lines\n", lines) })
	return w
}

// WithOutput returns a Writer for another output. It shares the queue of w, which keeps the lines of
// both in order.
func (w *Writer) WithOutput(to io.Writer) *Writer { return &Writer{to, w.q} }

// OnLost sets the function that reports the number of dropped lines.
func (w *Writer) OnLost(report func(to io.Writer, lines uint64)) {
	w.q.mu.Lock()
	defer w.q.mu.Unlock()
	w.q.report = func(lines uint64) { report(w.to, lines) }
}

// Write implements [io.Writer]. It returns no errors: a line that cannot be written counts as lost.
func (w *Writer) Write(p []byte) (int, error) {
	text := bytes.Clone(p)
	w.q.add(len(text), func() {
		if _, err := w.to.Write(text); err != nil {
			w.q.fail()
		}
	})
	return len(p), nil
}

// Flush waits until all earlier lines are written, for at most limit.
func (w *Writer) Flush(limit time.Duration) { w.q.flush(limit) }
