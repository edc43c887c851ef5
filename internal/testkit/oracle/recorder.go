package oracle

import (
	"slices"
	"sync"
	"time"

	"github.com/semanode/sema"
)

// Recorder records the start, end and result of every client call. It is safe for concurrent use,
// and its methods block only briefly. It uses package time, so a Recorder created in a
// testing/synctest bubble records virtual time.
type Recorder struct {
	began time.Time

	mu    sync.Mutex
	seq   uint64 // the last sequence number
	ops   []Op
	holds []Hold
	held  []bool // by hold: whether it has not ended yet

	requests []Request
}

// NewRecorder returns a Recorder whose history begins now.
func NewRecorder() *Recorder { return &Recorder{began: time.Now()} }

// At converts t to an offset from the start of the history, for use with [Held.End].
func (r *Recorder) At(t time.Time) time.Duration { return t.Sub(r.began) }

// moment returns the current time and the next sequence number. The caller holds r.mu, so that both
// rise together.
func (r *Recorder) moment() (time.Duration, uint64) {
	r.seq++
	return time.Since(r.began), r.seq
}

// Begin records that a call is about to be sent. The caller sets Client, Kind, Name and the request
// parameters in op, and Begin sets the ID and times.
func (r *Recorder) Begin(op Op) *Call {
	r.mu.Lock()
	defer r.mu.Unlock()
	op.ID = len(r.ops) + 1
	op.Start, op.StartSeq = r.moment()
	op.End = 0
	op.EndSeq = 0
	op.Outcome = Pending
	op.Places = nil
	r.ops = append(r.ops, op)
	return &Call{recorder: r, index: op.ID - 1}
}

// Call is a recorded call that has begun.
type Call struct {
	recorder *Recorder
	index    int
}

// ID returns the ID of the op.
func (c *Call) ID() int { return c.index + 1 }

// Placed records that the client was notified of its queue position.
func (c *Call) Placed(position int) {
	c.recorder.mu.Lock()
	defer c.recorder.mu.Unlock()
	at, seq := c.recorder.moment()
	op := &c.recorder.ops[c.index]
	op.Places = append(op.Places, Told{At: at, Seq: seq, Position: position})
}

// End records the result. Most callers get the outcome from [Classify]. If a client fails a call
// locally, the result implies nothing about the cluster: record it as Failed, with an error that
// has no class. Calls to End after the first are ignored.
func (c *Call) End(outcome Outcome, info sema.Info, err error) {
	c.recorder.mu.Lock()
	defer c.recorder.mu.Unlock()
	op := &c.recorder.ops[c.index]
	if op.Outcome != Pending {
		return
	}
	op.End, op.EndSeq = c.recorder.moment()
	op.Outcome = outcome
	op.Info = info
	if err != nil {
		_, op.Class = Classify(err)
		op.Err = err.Error()
	}
}

// Request records an HTTP request that has ended. Its Op must be the ID of a call that has begun.
func (r *Recorder) Request(req Request) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.requests = append(r.requests, req)
}

// Hold records that a client has obtained a lock handle. The caller sets Op, Client, Name, Owner,
// Token and WindDown in h.
func (r *Recorder) Hold(h Hold) *Held {
	r.mu.Lock()
	defer r.mu.Unlock()
	h.From, _ = r.moment()
	h.Until = 0
	h.Lost = false
	h.Deadline = 0
	r.holds = append(r.holds, h)
	r.held = append(r.held, true)
	return &Held{recorder: r, index: len(r.holds) - 1}
}

// Held is a recorded lock handle.
type Held struct {
	recorder *Recorder
	index    int
}

// Stop records that the handle's context was canceled because of a revocation or the maximum hold time.
// The client still holds the lock, so it must also call End.
func (h *Held) Stop(reason sema.CutoffReason) {
	h.recorder.mu.Lock()
	defer h.recorder.mu.Unlock()
	hold := &h.recorder.holds[h.index]
	hold.Stopped = reason
	hold.StoppedAt, _ = h.recorder.moment()
}

// End records that the client is about to unlock, or that the handle's context was canceled.
// deadline is the handle's last known local deadline (see [Recorder.At]), or zero. Calls to End
// after the first are ignored.
func (h *Held) End(lost bool, deadline time.Duration) {
	h.recorder.mu.Lock()
	defer h.recorder.mu.Unlock()
	if !h.recorder.held[h.index] {
		return
	}
	h.recorder.held[h.index] = false
	hold := &h.recorder.holds[h.index]
	hold.Until, _ = h.recorder.moment()
	hold.Lost = lost
	hold.Deadline = deadline
}

// History returns a copy of everything recorded so far. Lock handles that have not ended are
// reported as lasting until now.
func (r *Recorder) History() History {
	r.mu.Lock()
	defer r.mu.Unlock()
	h := History{Ops: slices.Clone(r.ops), Holds: slices.Clone(r.holds), Requests: slices.Clone(r.requests)}
	for i := range h.Ops {
		h.Ops[i].Places = slices.Clone(h.Ops[i].Places)
	}
	for i, held := range r.held {
		if held {
			h.Holds[i].Until = time.Since(r.began)
		}
	}
	return h
}
