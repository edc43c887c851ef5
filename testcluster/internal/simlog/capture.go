// Package simlog captures the logs of a test cluster, and lets faults block them.
package simlog

import (
	"bytes"
	"fmt"
	"sync"
)

// Capture keeps the most recent log lines, so that a failing test can print them. The zero value is
// ready to use.
type Capture struct {
	mu      sync.Mutex
	lines   [][]byte
	size    int
	dropped int
}

// CaptureSize is the number of bytes that a Capture keeps.
const CaptureSize = 1 << 20

// Write implements [io.Writer]. hclog calls it once per line.
func (b *Capture) Write(line []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.lines = append(b.lines, bytes.Clone(line))
	b.size += len(line)
	for b.size > CaptureSize {
		b.size -= len(b.lines[0])
		b.lines[0] = nil
		b.lines = b.lines[1:]
		b.dropped++
	}
	return len(line), nil
}

// String returns the captured lines.
func (b *Capture) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	text := string(bytes.Join(b.lines, nil))
	if b.dropped > 0 {
		return fmt.Sprintf("(%d earlier lines were dropped)\n%s", b.dropped, text)
	}
	return text
}
