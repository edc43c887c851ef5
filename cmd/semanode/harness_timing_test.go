package main

import (
	"slices"
	"testing"
	"time"
)

// No test is repeated after a failure. A test that has to let a real timeout pass uses these values, which leave a
// busy machine more than a second for each step. Exact times are tested in virtual time, such as the time of SIGKILL in
// package child.
const (
	// responseTime is a timeout within which a command connects and gets a response.
	responseTime = 3 * time.Second
	// shortTTL is the TTL of a lock that must be renewed for a while. It needs [shortLease]'s small wind-down.
	shortTTL = 4 * time.Second
	// slowElection is an election timeout within which a leadership transfer completes.
	slowElection = 5 * time.Second
)

var (
	// shortLease holds the flags of a lock command with the TTL [shortTTL].
	shortLease = []string{"--ttl", shortTTL.String(), "--wind-down", "100ms"}
	// safeLease holds the flags of a lock command that must kill its command before the lock expires. SIGKILL is due a
	// second before that.
	safeLease = []string{"--ttl", "8s", "--wind-down", "4s"}
)

// expectTimeout runs a command that retries until its --rpc-timeout expires, and checks that the error contains every
// part.
func expectTimeout(t testing.TB, args []string, parts ...string) {
	t.Helper()
	startTimeout(t, args, parts...)()
}

// startTimeout is like [expectTimeout], but returns a function that waits for the command, so that several can run
// concurrently.
func startTimeout(t testing.TB, args []string, parts ...string) (check func()) {
	t.Helper()
	p := start(t, append(slices.Clone(args), "--rpc-timeout", responseTime.String())...)
	return func() {
		t.Helper()
		r := p.result()
		expectContains(t, r.mustFail(t, exitFailed), parts...)
		if r.stdout != "" {
			t.Errorf("semanode %q failed but printed %q", args, r.stdout)
		}
	}
}
