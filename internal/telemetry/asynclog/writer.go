package asynclog

import (
	"bytes"
	"fmt"
	"io"
	"time"
)

// Writer writes to an output that may block, without blocking its callers. The data of one call is
// a line, which is written or lost as a whole. It is safe for use by many goroutines.
type Writer struct {
	to io.Writer
	q  *queue
}

// NewWriter returns a Writer. It reports lost lines in plain text, unless [Writer.OnLost] sets another
// way.
func NewWriter(to io.Writer) *Writer {
	w := &Writer{to, new(queue)}
	w.OnLost(func(to io.Writer, lines uint64) { fmt.Fprintf(to, "dropped %d log lines\n", lines) })
	return w
}

// WithOutput returns a Writer to another output. It shares the queue of w, so that the lines of both are
// written in the order in which they came.
func (w *Writer) WithOutput(to io.Writer) *Writer { return &Writer{to, w.q} }

// OnLost sets the function that writes how many lines were lost.
func (w *Writer) OnLost(tell func(to io.Writer, lines uint64)) {
	w.q.mu.Lock()
	defer w.q.mu.Unlock()
	w.q.report = func(lines uint64) { tell(w.to, lines) }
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

// Flush waits until everything is written that came before, but no longer than limit.
func (w *Writer) Flush(limit time.Duration) { w.q.flush(limit) }
