//go:build linux

package conformance

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semanode/sema/tests/conformance/internal/driver"
)

// resultTB records the result of a scenario instead of reporting it.
type resultTB struct {
	testing.TB
	result string
}

func (r *resultTB) Errorf(string, ...any) { r.result = "fail" }
func (r *resultTB) Skipf(string, ...any)  { r.result = "skip" }

func TestScenarioPassesOnlyIfARunIsJudged(t *testing.T) {
	stalled := fmt.Errorf("%w, as this test intends", errNotJudged)
	broken := errors.New("the client is broken")
	for _, c := range []struct {
		name      string
		minJudged int
		runs      []error
		want      string
	}{
		{"passes at once", 25, []error{nil}, "pass"},
		{"a failure is not repeated", 25, []error{broken}, "fail"},
		{"passes in the last run", 25, []error{stalled, stalled, nil}, "pass"},
		{"fails in a repetition", 25, []error{stalled, broken}, "fail"},
		{"never judged", 25, []error{stalled, stalled, stalled}, "fail"},
		{"never judged without a minimum", 0, []error{stalled, stalled, stalled}, "skip"},
	} {
		t.Run(c.name, func(t *testing.T) {
			original := *minJudged
			defer func() { *minJudged = original }()
			*minJudged = c.minJudged

			tb := &resultTB{TB: t, result: "pass"}
			started := 0
			stopped := 0
			runUntilJudged(tb, "", driver.Config{}, func(s *scene) error {
				if stopped != started {
					t.Errorf("run %d began before the processes of the previous one were stopped", started+1)
				}
				started++
				s.onClose(func() { stopped++ })
				return c.runs[min(started, len(c.runs))-1]
			})
			if tb.result != c.want || started != len(c.runs) {
				t.Errorf("got %q after %d runs, want %q after %d", tb.result, started, c.want, len(c.runs))
			}
		})
	}
}

func TestRepetitionWaitsForOtherScenarios(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const otherTakes = time.Minute
		began := time.Now()
		machine.RLock() // as the first run of another scenario does
		time.AfterFunc(otherTakes, machine.RUnlock)

		var starts []time.Duration
		runUntilJudged(t, "", driver.Config{}, func(*scene) error {
			starts = append(starts, time.Since(began))
			if machine.TryLock() {
				machine.Unlock()
				t.Errorf("a repetition of another scenario could start during run %d", len(starts))
			}
			if len(starts) == 1 {
				return fmt.Errorf("%w, as this test intends", errNotJudged)
			}
			return nil
		})
		if len(starts) != 2 || starts[0] != 0 || starts[1] < otherTakes {
			t.Errorf("the runs began at %v, want one at once and one after %v", starts, otherTakes)
		}
	})
}
