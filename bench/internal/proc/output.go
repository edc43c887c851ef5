//go:build unix

package proc

import (
	"bytes"
	"strings"
	"sync"
)

// tailLines is the number of output lines that are kept to explain why a process exited.
const tailLines = 30

// output collects what a process prints. It watches for the ready line, and keeps the last lines.
type output struct {
	ready chan struct{} // closed when the ready line appears

	mu      sync.Mutex
	want    string // text of the ready line; empty after it was found
	partial []byte
	lines   []string
}

func newOutput(want string) *output {
	o := &output{ready: make(chan struct{}), want: want}
	if want == "" {
		close(o.ready)
	}
	return o
}

func (o *output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.partial = append(o.partial, p...)
	for {
		line, rest, found := bytes.Cut(o.partial, []byte("\n"))
		if !found {
			return len(p), nil
		}
		o.line(string(line))
		o.partial = rest
	}
}

func (o *output) line(text string) {
	if o.want != "" && strings.Contains(text, o.want) {
		o.want = ""
		close(o.ready)
	}
	o.lines = append(o.lines, text)
	if over := len(o.lines) - tailLines; over > 0 {
		o.lines = append(o.lines[:0], o.lines[over:]...)
	}
}

func (o *output) tail() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return strings.Join(append(o.lines[:len(o.lines):len(o.lines)], string(o.partial)), "\n")
}
