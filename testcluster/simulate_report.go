package testcluster

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/wakeup"
)

// recordEffect records the results of an effect and of the check after it.
func (s *simulation) recordEffect(e *pendingEffect, err, violation error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.addEffect(&e.replica.actor, e.what, err)
	reachedResource := !errors.Is(err, context.Canceled) && !errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, sema.ErrLost)
	if e.stale && reachedResource {
		s.stale++
	}
	if violation != nil && s.result.OK() {
		s.result.Mistakes = []Mistake{{Kind: "Check failed", About: violation.Error(), Story: s.story(&e.replica.actor)}}
		s.abort()
	}
}

// story returns the last events of the run, and the last of the given replica, of the target of the latest fault and
// of the cluster. The caller must hold s.mu.
func (s *simulation) story(suspect *actor) (lines []string) {
	const recent = 8
	wanted := map[*actor]int{suspect: 6, s.victim: 6}
	wanted[nil] = 1
	previous := len(s.events)
	for i, e := range slices.Backward(s.events) {
		wanted[e.by]--
		if wanted[e.by] < 0 && i < len(s.events)-recent {
			continue
		}
		if i+1 < previous {
			lines = append(lines, fmt.Sprintf("%9s", "..."))
		}
		lines = append(lines, e.String())
		previous = i
	}
	slices.Reverse(lines)
	return lines
}

// checkProgress waits until an effect succeeds after the last fault. An invariant cannot detect a program that is stuck.
func (s *simulation) checkProgress() {
	before := s.report().Accepted
	if before == 0 {
		return // checkConclusive reports that
	}
	for deadline := time.Now().Add(s.patience()); time.Now().Before(deadline); {
		if !wakeup.Sleep(s.ctx, s.opts.TTL) || s.report().Accepted > before {
			return
		}
	}
	s.mu.Lock()
	story := s.story(nil)
	s.mu.Unlock()
	s.fail(fmt.Errorf("no effect succeeded for %v after the last fault: the program is stuck, or has run out of work\n  %s",
		s.patience(), strings.Join(story, "\n  ")))
}

// checkConclusive returns the reason why a simulation that found no mistake is inconclusive.
func (s *simulation) checkConclusive(r ExerciseReport) []error {
	s.mu.Lock()
	defer s.mu.Unlock()
	var reason string
	switch {
	case r.Accepted < minSections:
		reason = fmt.Sprintf("%d effects were accepted, want at least %d: do the work in Replica.Do, or increase Duration", r.Accepted, minSections)
	case s.longestTTL > s.opts.TTL:
		reason = fmt.Sprintf("the program uses a TTL of %v, but the faults assume %v: set SimulateOptions.TTL", s.longestTTL, s.opts.TTL)
	case s.rounds < len(replicaFaults):
		reason = fmt.Sprintf("only %d of %d faults were injected before each of the %d kinds of effect: "+
			"increase Duration, or pass fewer different names to Replica.Do", s.rounds, len(replicaFaults), len(s.kinds))
	case s.stale == 0:
		reason = "no effect reached its resource after another replica had taken over an expired lock: " +
			"let the replicas compete for the same locks, keep them busy, and check contexts before Replica.Do, not in the effect"
	default:
		return nil
	}
	return []error{errors.New("inconclusive simulation: " + reason)}
}

// describe returns a report as text.
func (s *simulation) describe(r ExerciseReport) string {
	injected := 0
	for _, n := range s.kinds {
		injected += n
	}
	var b strings.Builder
	fmt.Fprintf(&b, "seed %d: %d effects were accepted and %d rejected; faults: replicas %d", r.Seed, r.Accepted, r.Refused, injected)
	r.writeFindings(&b)
	return b.String()
}

// leakError describes the goroutines that outlived a simulation. Those of Sema's client come last, because they only
// remain if the program does.
func leakError(stacks []string) error {
	var program, libraries []string
	for _, stack := range stacks {
		if createdByClient.MatchString(stack) {
			libraries = append(libraries, stack)
		} else {
			program = append(program, stack)
		}
	}
	shown := append(program, libraries...)[:min(len(stacks), 3)]
	return fmt.Errorf("%d goroutines did not stop: each must exit when the program's context is done\n\n%s", len(stacks), strings.Join(shown, "\n\n"))
}

var createdByClient = regexp.MustCompile(`\ncreated by (google\.golang\.org/grpc|github\.com/semanode/sema/(client|internal))[./]`)

// repeatCommand returns a shell command that runs a test with a seed until it fails.
func repeatCommand(test string, seed uint64) string {
	pattern := "^" + strings.ReplaceAll(regexp.QuoteMeta(test), "/", "$/^") + "$"
	return fmt.Sprintf("%s=%d go test -run '%s' -count 10 -failfast", seedVariable, seed, strings.ReplaceAll(pattern, "'", `'\''`))
}
