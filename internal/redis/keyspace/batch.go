package keyspace

import (
	"slices"

	"github.com/semanode/sema/internal/wire"
)

// maxBatchReplyBytes is the size of replies at which a batch takes no further job.
const maxBatchReplyBytes = 16 << 10

// batch is a sequence of jobs that one swap commits.
type batch struct {
	jobs       int
	steps      []wire.SwapStep
	writes     bool
	replyBytes int
}

func (b *batch) full() bool {
	return len(b.steps) == wire.MaxSwapSteps || b.replyBytes >= maxBatchReplyBytes
}

// add appends an evaluated job and reports whether it fits. The first always does.
//
// A job does not fit if it uses a key that an earlier one changes. The net effect of both could differ from their
// sequence: a release must hand the lock to a native waiter, and each grant needs a token.
func (b *batch) add(job *Job) bool {
	count := len(b.steps)
	for _, step := range job.steps {
		i := indexOf(b.steps, step.Name)
		if i < 0 {
			count++
			continue
		}
		earlier := b.steps[i]
		deadlinesConflict := earlier.Deadline != step.Deadline && earlier.Deadline != 0 && step.Deadline != 0
		if earlier.Action != wire.SwapCheck || earlier.Token != step.Token || deadlinesConflict {
			return false
		}
	}
	if count > wire.MaxSwapSteps {
		return false
	}
	for _, step := range job.steps {
		if i := indexOf(b.steps, step.Name); i >= 0 { // moved to the end, so that tokens increase in the order sent
			step.Deadline = max(step.Deadline, b.steps[i].Deadline)
			b.steps = slices.Delete(b.steps, i, i+1)
		}
		b.steps = append(b.steps, step)
	}
	b.jobs++
	b.writes = b.writes || job.writes
	b.replyBytes += job.Reply.Size()
	return true
}

// onlyAcquires reports whether the leader may reject the batch without a log entry.
func (b *batch) onlyAcquires() bool {
	return b.writes && !slices.ContainsFunc(b.steps, func(s wire.SwapStep) bool { return s.Token != 0 })
}

func indexOf(steps []wire.SwapStep, name string) int {
	return slices.IndexFunc(steps, func(s wire.SwapStep) bool { return s.Name == name })
}
