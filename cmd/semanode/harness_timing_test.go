package main

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/semanode/sema/internal/testutil"
)

// tryFastFirst runs a test that has to wait for a real timeout d, such as a TTL, and that fails if the machine stalls
// for a large part of d. It first runs the test with the short value. If that run fails, it logs the failure and runs
// the test again with the safe value, which decides the result. The long tier uses only the safe value, so it also
// reports failures that are intermittent.
//
// The second run must not depend on anything that the first one leaves behind.
func tryFastFirst(t *testing.T, short, safe time.Duration, test func(t testing.TB, d time.Duration)) {
	t.Helper()
	testutil.Slow(t)
	if !testutil.LongEnabled() {
		first := &trial{TB: t}
		done := make(chan struct{})
		go func() {
			defer close(done)
			test(first, short)
		}()
		<-done
		first.over.Store(true)
		if !first.failed.Load() {
			return
		}
		t.Logf("failed with a timeout of %v; trying again with %v", short, safe)
	}
	test(t, safe)
}

// A trial logs failures instead of reporting them, until it is over. Its cleanup functions run after that.
type trial struct {
	testing.TB
	failed, over atomic.Bool
}

func (t *trial) Errorf(format string, args ...any) {
	t.Helper()
	if t.over.Load() {
		t.TB.Errorf(format, args...)
		return
	}
	t.failed.Store(true)
	t.Logf(format, args...)
}

func (t *trial) Fatalf(format string, args ...any) {
	t.Helper()
	t.Errorf(format, args...)
	runtime.Goexit()
}

func (t *trial) Error(args ...any) { t.Helper(); t.Errorf("%s", fmt.Sprintln(args...)) }
func (t *trial) Fatal(args ...any) { t.Helper(); t.Fatalf("%s", fmt.Sprintln(args...)) }

// expectTimeout runs a command that retries until its --rpc-timeout expires, and checks that the error contains every
// part. The error can only name a cause that the command had time to find, so the timeout grows until it does.
func expectTimeout(t testing.TB, args []string, parts ...string) {
	t.Helper()
	testutil.Slow(t)
	for timeout := 250 * time.Millisecond; ; timeout *= 4 {
		r := semanode(t, append(slices.Clone(args), "--rpc-timeout", timeout.String())...)
		line := r.mustFail(t, exitFailed)
		if r.stdout != "" {
			t.Errorf("semanode %q failed but printed %q", args, r.stdout)
		}
		if timeout > 10*time.Second || !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(line, part) }) {
			expectContains(t, line, parts...)
			return
		}
	}
}
