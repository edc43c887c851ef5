package redis

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/semanode/sema/internal/lib/wakeup"
)

// Limits on the unfinished commands of a connection. At a limit, the gateway stops reading from the connection.
const (
	maxPipeline      = 1024
	maxPipelineBytes = 1 << 20
	// Once all connections together have maxQueuedBytes, each may have only smallPipelineBytes.
	maxQueuedBytes     = 64 << 20
	smallPipelineBytes = 16 << 10
)

// queue passes commands from a connection's reader to its executor. A command stays in it until it has finished.
type queue struct {
	total   *atomic.Int64 // bytes in all queues
	changed signal        // wakes the executor
	space   signal        // wakes the reader

	mu       sync.Mutex
	commands [][][]byte
	bytes    int
	ended    bool   // no further command is added
	failure  string // the error reply that follows the commands and ends the connection
}

// signal wakes one goroutine, now or when it next waits. Its capacity is 1.
type signal chan struct{}

func (s signal) notify() {
	wakeup.Signal(s)
}

// sizeOf estimates the memory of a command.
func sizeOf(args [][]byte) int {
	size := 128
	for _, arg := range args {
		size += len(arg) + 32
	}
	return size
}

// push adds a command, or discards it if the queue has ended. It returns false if the queue is full.
func (q *queue) push(args [][]byte) bool {
	size := sizeOf(args)
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.ended {
		return true
	}
	bytes := q.bytes + size
	overTotalLimit := len(q.commands) > 0 && bytes > smallPipelineBytes && q.total.Load() > maxQueuedBytes
	if len(q.commands) >= maxPipeline || bytes > maxPipelineBytes || overTotalLimit {
		return false
	}
	q.commands = append(q.commands, args)
	q.bytes = bytes
	q.total.Add(int64(size))
	q.changed.notify()
	return true
}

// peek returns the commands, which are valid until the next remove. If ended is true, no others follow.
func (q *queue) peek() (commands [][][]byte, ended bool, failure string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.commands, q.ended, q.failure
}

// remove removes the first n commands. Only the executor may call it.
func (q *queue) remove(n int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	size := 0
	for _, args := range q.commands[:n] {
		size += sizeOf(args)
	}
	q.commands = slices.Delete(q.commands, 0, n)
	q.bytes -= size
	q.total.Add(-int64(size))
	if len(q.commands) <= maxPipeline/2 { // so that the reader does not pause again after each command
		q.space.notify()
	}
}

// end stops the queue from growing. If failure is not empty, it is the last reply.
func (q *queue) end(failure string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.ended {
		q.ended = true
		q.failure = failure
	}
	q.changed.notify()
}

// drop ends the queue and removes all commands. Only the executor may call it.
func (q *queue) drop() {
	q.end("")
	commands, _, _ := q.peek()
	q.remove(len(commands))
}
