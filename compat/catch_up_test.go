package compat_test

import (
	"fmt"
	"syscall"
	"testing"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/testutil"
)

// Today's leader sends a follower that lags more entries per request than any release did. The follower must store them
// all, and then be able to lead.
func TestCatchUpOfReleasedFollower(t *testing.T) {
	t.Parallel()
	forReleases(t, func(release) bool { return true }, func(t *testing.T, from release) {
		const leader, near, old = 0, 1, 2
		const locks = 600 // enough for requests of 64, 256 and more entries
		c := startMixed(t, from, nil, nil)
		c.restart(leader, currentProgram(t))
		c.restart(near, currentProgram(t))
		c.makeLeader(leader)
		c.processes[old].Stop(syscall.SIGTERM)

		cl, err := client.New(client.Config{Endpoints: c.grpc[:old]})
		testutil.Must(t, err)
		defer cl.Close()
		tokens := map[string]uint64{}
		for i := range locks {
			info, err := cl.Acquire(t.Context(), fmt.Sprint("job", i), "alice", week)
			testutil.Must(t, err)
			tokens[info.Name] = info.Token
		}

		c.launch(old, from.program(t))
		c.processes[old].AwaitOutput()
		c.makeLeader(old)
		for name, token := range tokens {
			if _, err := cl.TouchToken(t.Context(), name, token); err != nil {
				t.Fatalf("%s with token %d: %v", name, token, err)
			}
		}
	})
}
