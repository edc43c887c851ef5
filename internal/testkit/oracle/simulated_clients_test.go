package oracle_test

import (
	"fmt"
	"slices"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/testkit/oracle"
)

// The clients of the simulated service.

// begin records the beginning of a call.
func (w *world) begin(client string, kind oracle.Kind, name string, token uint64) int {
	w.seq++
	op := oracle.Op{ID: len(w.ops) + 1, Client: client, Kind: kind, Name: name, Token: token, Start: w.now, StartSeq: w.seq}
	if kind == oracle.Acquire || kind == oracle.Wait {
		op.Owner = fmt.Sprintf("%s-%d", client, op.ID)
		op.Timeout = simTimeout
		op.Terms = w.terms()
	}
	w.ops = append(w.ops, op)
	return op.ID - 1
}

// end records the response, unless the call has already ended.
func (w *world) end(i int, info sema.Info, err error) bool {
	op := &w.ops[i]
	if op.Outcome != oracle.Pending {
		return false
	}
	w.seq++
	op.End = w.now
	op.EndSeq = w.seq
	op.Info = info
	op.Outcome, op.Class = oracle.Classify(err)
	return true
}

// send delivers a call and its response. It runs then when the client has the response or has timed
// out.
func (w *world) send(i int, decide func() (sema.Info, error), then func()) {
	travel := w.upTo(15)
	back := w.upTo(15)
	if w.chance(w.unknown) { // the response is lost, and perhaps the request too
		if w.chance(70) {
			w.at(w.upTo(150), func() { _, _ = decide() })
		}
		w.at(60*time.Millisecond, func() {
			w.end(i, sema.Info{}, sema.ErrOutcomeUnknown)
			then()
		})
		return
	}
	w.at(travel, func() {
		info, err := decide()
		w.at(back, func() {
			w.end(i, info, err)
			then()
		})
	})
}

// runClient makes a client do one thing after the other.
func (w *world) runClient(client string) {
	next := func() { w.at(w.upTo(40), func() { w.runClient(client) }) }
	if w.calls--; w.calls < 0 {
		return
	}
	name := fmt.Sprint("n", w.rng.IntN(w.names))
	s := w.sems[name]
	switch roll := w.rng.IntN(100); {
	case roll < 35:
		i := w.begin(client, oracle.Acquire, name, 0)
		w.send(i, w.acquire(s, i), func() { w.use(client, i, next) })
	case roll < 65:
		w.wait(client, name, next)
	case roll < 80:
		i := w.begin(client, oracle.Get, name, 0)
		w.send(i, func() (sema.Info, error) { return w.get(s, w.broken(staleGet, 20)) }, next)
	case roll < 88:
		i := w.begin(client, oracle.Stale, name, 0)
		w.send(i, func() (sema.Info, error) { return w.get(s, w.chance(50)) }, next)
	case roll < 92 && len(s.held) > 0:
		token := s.first().token // the token that an administrator has seen
		i := w.begin(client, oracle.Force, name, token)
		w.send(i, func() (sema.Info, error) {
			if len(s.held) == 0 {
				return sema.Info{}, sema.ErrNotFound
			}
			h := s.find(token)
			if h == nil {
				return sema.Info{}, sema.ErrNotHeld
			}
			w.free(s, h)
			return describe(sema.ForcedReleased, name, h), nil
		}, next)
	default:
		next()
	}
}

// wait simulates an acquire that waits in the queue and may time out.
func (w *world) wait(client, name string, next func()) {
	s := w.sems[name]
	i := w.begin(client, oracle.Wait, name, 0)
	op := w.ops[i]
	over := func() { w.use(client, i, next) }
	me := &waiter{op: i}
	me.notify = func(h *simHold) {
		w.at(w.upTo(15), func() {
			if !me.gone && w.end(i, describe(sema.Acquired, name, h), nil) {
				over()
			}
		})
	}
	w.at(w.upTo(15), func() {
		if len(s.queue) == 0 && simFit(op.Terms, s.held) {
			me.notify(w.grant(s, op))
			return
		}
		s.queue = append(s.queue, me)
		position := len(s.queue)
		w.reclaimExpired(s)
		w.at(w.upTo(15), func() {
			if o := &w.ops[i]; o.Outcome == oracle.Pending {
				w.seq++
				o.Places = append(o.Places, oracle.Told{At: w.now, Seq: w.seq, Position: position})
			}
		})
	})
	w.at(100*time.Millisecond+w.upTo(400), func() { w.cancelWait(s, me, over) })
}

// cancelWait removes a waiter from the queue, or releases the lock that it was granted.
func (w *world) cancelWait(s *simulated, me *waiter, over func()) {
	if w.ops[me.op].Outcome != oracle.Pending {
		return
	}
	me.gone = true
	lost := w.chance(w.unknown)
	w.at(w.upTo(15), func() {
		neverArrives := lost && w.chance(50)
		if neverArrives || w.broken(ghost, 50) {
			return
		}
		s.queue = slices.DeleteFunc(s.queue, func(other *waiter) bool { return other == me })
		for _, h := range s.held {
			if h.owner == w.ops[me.op].Owner {
				w.free(s, h)
				return
			}
		}
		w.serve(s)
	})
	err := sema.ErrNoLeader
	if lost {
		err = sema.ErrOutcomeUnknown
	}
	w.at(15*time.Millisecond+w.upTo(15), func() {
		w.end(me.op, sema.Info{}, err)
		over()
	})
}

// use simulates what a client does after a response.
func (w *world) use(client string, i int, next func()) {
	op := w.ops[i]
	if op.Outcome != oracle.OK || op.Info.Status != sema.Acquired {
		next()
		return
	}
	switch roll := w.rng.IntN(100); {
	case roll < 10: // the client dies while it holds
		w.at(simTimeout+w.upTo(100), next)
	case roll < 60:
		w.at(w.upTo(80), func() { w.release(client, op, next) })
	case roll < 80:
		w.at(w.upTo(350), func() {
			t := w.begin(client, oracle.Touch, op.Name, op.Info.Token)
			w.send(t, w.touch(op), func() { w.at(w.upTo(80), func() { w.release(client, op, next) }) })
		})
	case w.now-op.Start < simTimeout/3:
		w.keepLocked(client, op, op.Start, next)
	default: // the time of the grant is unknown
		t := w.begin(client, oracle.Touch, op.Name, op.Info.Token)
		w.send(t, w.touch(op), func() {
			if w.ops[t].Outcome != oracle.OK {
				w.release(client, op, next)
				return
			}
			w.keepLocked(client, op, w.ops[t].Start, next)
		})
	}
}

func (w *world) release(client string, acquired oracle.Op, next func()) {
	s := w.sems[acquired.Name]
	token := acquired.Info.Token
	i := w.begin(client, oracle.Release, acquired.Name, token)
	if token%4 == 0 { // the client library supplies the token
		w.ops[i].Token = 0
	}
	w.send(i, func() (sema.Info, error) {
		h := s.find(token)
		if w.fault == wrongRelease {
			h = s.first()
		}
		switch {
		case h == nil && len(s.held) > 0:
			return sema.Info{}, sema.ErrNotHeld
		case h == nil:
		case h.kept > w.now && w.fault != noMinHoldTime:
			h.finished = true
			h.deadline = h.kept
			w.at(h.kept-w.now, func() { w.free(s, h) })
		default:
			w.free(s, h)
		}
		return sema.Info{}, nil
	}, next)
}

func (w *world) touch(acquired oracle.Op) func() (sema.Info, error) {
	s := w.sems[acquired.Name]
	return func() (sema.Info, error) {
		h := s.find(acquired.Info.Token)
		if h == nil || h.finished {
			return sema.Info{}, sema.ErrNotHeld
		}
		if !w.broken(lostRenewal, 50) {
			h.deadline = max(h.deadline, w.now+h.timeout)
			w.watch(s, h)
		}
		return describe(sema.Acquired, acquired.Name, h), nil
	}
}

// keepLocked simulates a lock handle, whose renewals are not recorded. It ends when the client unlocks
// or loses the lock.
func (w *world) keepLocked(client string, op oracle.Op, sent time.Duration, next func()) {
	hold := oracle.Hold{Op: op.ID, Client: client, Name: op.Name, Owner: op.Owner, Token: op.Info.Token, From: w.now}
	valid := simTimeout - sema.DriftMargin(simTimeout)
	deadline := sent + valid
	over := false
	end := func(lost bool) {
		over = true
		hold.Until = w.now
		hold.Lost = lost
		hold.Deadline = deadline
		w.holds = append(w.holds, hold)
	}
	var watch, beat func()
	watch = func() {
		if over {
			return
		}
		if w.now >= deadline {
			end(true)
			w.release(client, op, next)
			return
		}
		late := time.Duration(0)
		if w.fault == lateNotification {
			late = 50 * time.Millisecond
		}
		w.at(deadline-w.now+late, watch)
	}
	beat = func() {
		sent := w.now
		w.at(w.upTo(15), func() {
			_, err := w.touch(op)()
			w.at(w.upTo(15), func() {
				switch {
				case over || w.chance(50): // the response to the renewal is lost
				case err != nil:
					end(true)
					next()
				default:
					deadline = max(deadline, sent+valid)
				}
			})
		})
		if !over {
			w.at(simTimeout/3, beat)
		}
	}
	watch()
	w.at(simTimeout/3, beat)
	w.at(w.upTo(600), func() {
		if !over {
			end(false)
			w.release(client, op, next)
		}
	})
}
