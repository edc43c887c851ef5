package fsm_test

import (
	"time"

	"pgregory.net/rapid"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
)

// share applies a typical workload for a semaphore with several holders: clients request different
// options, wait or not, release early or too late, and give up. Uniformly random commands rarely create
// many holders, and then rarely remove them.
func (r *replicas) share(t *rapid.T) {
	name := r.name(t)
	batch := fsm.Batch{Stamp: fsm.Stamp{Term: r.term, Clock: fsm.Time(r.model.clock), Wall: r.wall.UnixNano()}}
	if h := r.model.someHold(t, name); h != nil && h.deadline > r.model.clock && rapid.IntRange(0, 3).Draw(t, "advance to deadline") == 0 {
		r.wall = r.wall.Add(h.deadline - r.model.clock)
		batch.Clock = fsm.Time(h.deadline)
		batch.Wall = r.wall.UnixNano()
	}
	for range rapid.IntRange(1, 4).Draw(t, "commands") {
		batch.Commands = append(batch.Commands, r.shareCommand(t, name, time.Duration(batch.Clock)))
	}
	r.apply(t, batch)
}

func (r *replicas) shareCommand(t *rapid.T, name string, now time.Duration) fsm.Command {
	r.attempts++
	c := fsm.Command{Kind: fsm.Acquire, Name: name, Owner: "x", Timeout: 10 * time.Second,
		Attempt: sema.Attempt{Client: clientID(4), Seq: r.attempts, LowestOpen: max(1, r.attempts-min(r.attempts, 20))}}
	h := r.model.someHold(t, name)
	queue := r.model.queues[name]
	switch what := rapid.SampledFrom([]string{"wait", "wait", "try", "release", "release", "give up", "reclaim"}).Draw(t, "what"); {
	case what == "release" && h != nil:
		c.Kind = fsm.Release
		c.Token = h.token
	case what == "give up" && len(queue) > 0:
		c.Kind = rapid.SampledFrom([]fsm.Kind{fsm.Release, fsm.Cancel}).Draw(t, "by")
		c.Attempt = queue[0].Attempt
	default:
		c.Terms = r.terms(t)
		c.Wait = what == "wait"
		if late := r.model.byDeadline(name); what == "reclaim" && len(late) > 0 && late[0].deadline <= now {
			c.Token = late[0].token
			c.Deadline = fsm.Time(late[0].deadline)
		}
	}
	return c
}
