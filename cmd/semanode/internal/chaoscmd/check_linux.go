package chaoscmd

import (
	"fmt"
	"time"

	"github.com/semanode/sema/cmd/semanode/internal/child"
	"github.com/semanode/sema/cmd/semanode/internal/exit"
)

const (
	checkLimit = 10 * time.Minute
	// controlLimit ends the first run of a check that waits for the workers' results.
	controlLimit = 10 * time.Second
)

// runControl runs the check before the workers. A check that passes then would also pass a program that does no work.
func (r *run) runControl() {
	r.printf("running the check, which must fail before any work is done")
	result, err := r.runCheck(controlLimit)
	r.passesWithoutWork = err == nil && result.ExitCode == 0
	if r.passesWithoutWork {
		r.printf("this run will not pass, because %s", passesWithoutWorkAdvice)
	}
}

// checkData runs the check after the workers, and adds its result to the report.
func (r *run) checkData() (err error) {
	r.printf("running the check")
	r.report.Check, err = r.runCheck(checkLimit)
	if err == nil && r.report.checkFailed() {
		r.noteCitedTokens(r.report.Check.Output)
	}
	return err
}

// runCheck runs the check for at most limit. It has no result only if the shell could not be started.
func (r *run) runCheck(limit time.Duration) (*checkResult, error) {
	var out tail
	tree, err := child.StartTree([]string{"/bin/sh", "-c", r.check}, child.SetEnv(environment(), r.bed.variable(ownIdentity)), &out)
	if err != nil {
		return nil, err
	}
	select {
	case <-tree.Exited():
	case <-r.life.Done():
	case <-time.After(limit):
		err = fmt.Errorf("the check did not finish within %v", limit)
	}
	code := tree.Close()
	if code == exit.NotFound || code == exit.NotExecutable {
		err = fmt.Errorf("the shell could not run the check (exit code %d)", code)
	}
	return &checkResult{ExitCode: code, Output: out.lines()}, err
}
