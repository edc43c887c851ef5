//go:build unix

package proc

import (
	"bytes"
	"errors"
	"os"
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
	file    *os.File // receives all output; may be nil
	fileErr error    // of the first failed write
}

func newOutput(want string) *output {
	o := &output{ready: make(chan struct{}), want: want}
	if want == "" {
		close(o.ready)
	}
	return o
}

// copyTo appends all further output to a file, unless path is empty. The caller must call close.
func (o *output) copyTo(path string) (err error) {
	if path != "" {
		o.file, err = os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	}
	return err
}

// close closes the file of copyTo, and returns an error if the file is incomplete.
func (o *output) close() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.file == nil {
		return nil
	}
	return errors.Join(o.fileErr, o.file.Close())
}

func (o *output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.file != nil && o.fileErr == nil {
		_, o.fileErr = o.file.Write(p) // returning the error would close the pipe of the process
	}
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
