package raftfault

import (
	"runtime"
	"strings"
	"sync/atomic"
)

// LogReads can pause the goroutines that read a machine's log to replicate it. The zero value pauses
// nothing.
type LogReads struct{ pause atomic.Pointer[SenderPause] }

// SenderPause holds the senders that LogReads has paused.
type SenderPause struct {
	from   uint64 // senders pause before reading this index or a later one
	resume chan struct{}
	waited atomic.Int64
}

// PauseSenders makes each sender block before it reads the entry at index from, or a later one.
func (r *LogReads) PauseSenders(from uint64) *SenderPause {
	p := &SenderPause{from: from, resume: make(chan struct{})}
	r.pause.Store(p)
	return p
}

// Disarm stops pausing senders. Those that are already paused stay so until they are resumed.
func (r *LogReads) Disarm() { r.pause.Store(nil) }

// Resume unblocks the paused senders. It must be called only once.
func (p *SenderPause) Resume() { close(p.resume) }

// Paused returns the number of reads that were blocked.
func (p *SenderPause) Paused() int64 { return p.waited.Load() }

// Pass is called before each read of the log. It blocks a sender that has reached a pause.
func (r *LogReads) Pass(index uint64) {
	if s := r.pause.Load(); s != nil && index >= s.from && calledBySender() {
		s.waited.Add(1)
		<-s.resume
	}
}

// calledBySender reports whether the call stack includes raft's setNewLogs, which reads the entries to
// send to a follower.
func calledBySender() bool {
	var callers [16]uintptr
	frames := runtime.CallersFrames(callers[:runtime.Callers(2, callers[:])])
	for more := true; more; {
		var f runtime.Frame
		if f, more = frames.Next(); strings.HasSuffix(f.Function, ".setNewLogs") {
			return true
		}
	}
	return false
}
