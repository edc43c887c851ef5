package redis

import (
	"sync"
	"sync/atomic"
)

// Limits on the commands that a client has sent and that have not started.
const (
	maxPipeline      = 1024
	maxPipelineBytes = 1 << 20
	// Once all connections together have maxQueuedBytes, each may have only smallPipelineBytes.
	maxQueuedBytes     = 64 << 20
	smallPipelineBytes = 16 << 10
)

// queue passes commands from a connection's reader to its executor.
type queue struct {
	total  *atomic.Int64 // bytes in all queues
	signal chan struct{}

	mu       sync.Mutex
	commands [][][]byte
	next     int // index of the first command that has not started
	bytes    int
	failure  string // the error reply that follows the commands and ends the connection
}

// sizeOf estimates the memory of a command.
func sizeOf(args [][]byte) int {
	size := 128
	for _, arg := range args {
		size += len(arg) + 32
	}
	return size
}

// push adds a command, unless that exceeds a limit.
func (q *queue) push(args [][]byte) bool {
	size := sizeOf(args)
	q.mu.Lock()
	defer q.mu.Unlock()
	waiting, bytes := len(q.commands)-q.next, q.bytes+size
	if waiting >= maxPipeline || bytes > maxPipelineBytes ||
		waiting > 0 && bytes > smallPipelineBytes && q.total.Load() > maxQueuedBytes {
		return false
	}
	if q.next > 0 && q.next >= waiting { // reuse the space of the started commands
		copy(q.commands, q.commands[q.next:])
		clear(q.commands[waiting:])
		q.commands, q.next = q.commands[:waiting], 0
	}
	q.commands, q.bytes = append(q.commands, args), bytes
	q.total.Add(int64(size))
	q.wake()
	return true
}

// pop removes the first command. If there is none, it returns the failure, if any.
func (q *queue) pop() (args [][]byte, failure string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.next == len(q.commands) {
		return nil, q.failure
	}
	args, q.commands[q.next] = q.commands[q.next], nil
	q.next++
	size := sizeOf(args)
	q.bytes -= size
	q.total.Add(-int64(size))
	return args, ""
}

// fail ends the queue with an error reply.
func (q *queue) fail(reply string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.failure = reply
	q.wake()
}

// drop removes all commands.
func (q *queue) drop() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.total.Add(-int64(q.bytes))
	q.commands, q.next, q.bytes = nil, 0, 0
}

// wake unblocks the executor.
func (q *queue) wake() {
	select {
	case q.signal <- struct{}{}:
	default:
	}
}
