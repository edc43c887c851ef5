package quorum

import (
	"context"
	"errors"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/lib/wakeup"
)

const (
	// pollPeriod is the pause between two samples.
	pollPeriod = 250 * time.Millisecond
	// maxLag is how long a member may take to apply an entry that the leader has committed. A limit on the number of
	// entries would be too strict for a busy cluster, and too lenient for an idle one.
	maxLag = 2 * time.Second
)

// Permanent marks an error that waiting cannot resolve, so that [Await] returns it at once.
func Permanent(err error) error { return permanentError{err} }

type permanentError struct{ error }

func (e permanentError) Unwrap() error { return e.error }

// A Result is the outcome of [Await].
type Result struct {
	Status  sema.ClusterStatus // of the last sample
	Members Members            // nil if the last sample does not show who they are
	Problem error              // nil if the check passed
}

// Await takes samples until check accepts the members or patience has passed. It takes at least one, and always finishes
// the last, so query must limit its own duration. It returns an error only if query fails or ctx is done.
func Await(ctx context.Context, patience time.Duration, query func(context.Context) (Sample, error), check func(Members) error) (Result, error) {
	deadline := time.Now().Add(patience)
	var goal checkpoint
	for {
		sample, err := query(ctx)
		if err != nil {
			return Result{}, err
		}
		result := Result{Status: sample.Status}
		result.Members, result.Problem = goal.assess(sample)
		if result.Problem == nil {
			result.Problem = check(result.Members)
		}
		final := result.Problem == nil || errors.As(result.Problem, new(permanentError))
		if final || !time.Now().Before(deadline) {
			return result, nil
		}
		if !wakeup.Sleep(ctx, pollPeriod) {
			return Result{}, context.Cause(ctx)
		}
	}
}

// A checkpoint is a commit index that a leader had at a known time. Under load, a follower is always behind the
// leader's present index, but a healthy one soon passes an earlier index.
type checkpoint struct {
	term, index uint64
	taken       time.Time
}

// assess compares the members in s with the checkpoint, and renews the checkpoint once it is too old.
func (c *checkpoint) assess(s Sample) (Members, error) {
	if err := s.checkReleases(); err != nil {
		return nil, err
	}
	leader, err := s.leader()
	if err != nil {
		*c = checkpoint{}
		return nil, err
	}
	present := checkpoint{term: leader.Term, index: leader.CommitIndex, taken: time.Now()}
	if c.term != present.term {
		*c = present
	}
	members, err := s.members(leader, c.index)
	if time.Since(c.taken) >= maxLag { // only after the comparison, because a single sample can take this long
		*c = present
	}
	return members, err
}
