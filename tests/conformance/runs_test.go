//go:build linux

package conformance

import (
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/semanode/sema/tests/conformance/internal/driver"
)

// errNotJudged ends a run of a scenario without a result, because a stall can have caused its failure.
var errNotJudged = errors.New("not judged")

// maxRuns limits how often a scenario runs until it is judged.
const maxRuns = 3

// machine is shared by the first runs of all scenarios. A repetition has it alone, because the load of the other
// scenarios is the most likely cause of a stall.
var machine sync.RWMutex

// runUntilJudged runs a scenario and reports its result. If a run returns [errNotJudged], it repeats the scenario in a
// new scene. A scenario that is never judged fails, because a broken client would otherwise pass on a busy machine.
func runUntilJudged(t testing.TB, semanode string, config driver.Config, run func(*scene) error) {
	for n := 1; n <= maxRuns; n++ {
		timeline, err := runInNewScene(t, semanode, config, n > 1, run)
		if err == nil {
			return
		}
		if !errors.Is(err, errNotJudged) {
			t.Errorf("%v\n\n%s", err, timeline)
			return
		}
		// This goes to standard output, because the log of a passing test is hidden without -v.
		fmt.Printf("%s: run %d of %d: %v\n", t.Name(), n, maxRuns, err)
		t.Logf("run %d: %v\n\n%s", n, err, timeline)
	}
	if *minJudged == 0 {
		t.Skipf("none of %d runs was judged, which -min-judged=0 allows", maxRuns)
		return
	}
	t.Errorf("none of %d runs was judged, because each failed after a stall: fix the client, or use an idle machine", maxRuns)
}

// runInNewScene calls run once, and then stops the processes of its scene.
func runInNewScene(t testing.TB, semanode string, config driver.Config, alone bool, run func(*scene) error) (timeline string, err error) {
	if alone {
		// Lock would keep further first runs from starting, so every repetition would leave the machine idle for a while.
		for !machine.TryLock() {
			time.Sleep(100 * time.Millisecond)
		}
		defer machine.Unlock()
	} else {
		machine.RLock()
		defer machine.RUnlock()
	}
	s := newScene(t, semanode, config)
	defer s.close()
	err = run(s)
	return s.timeline(), err
}
