package compat_test

import (
	"fmt"
	"syscall"
	"testing"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/testutil"
)

// A follower of the previous release that lags must store the large requests with which the leader catches it up, and
// then be able to lead.
func TestCatchUpOfReleasedFollower(t *testing.T) {
	t.Parallel()
	const leader, near, old = 0, 1, 2
	const locks = 600 // enough for requests of 64, 256 and more entries
	c := startMixed(t, previous, nil, nil)
	c.restart(leader, current.program(t))
	c.restart(near, current.program(t))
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

	c.launch(old, previous.program(t))
	c.processes[old].AwaitOutput()
	c.makeLeader(old)
	for name, token := range tokens {
		if _, err := cl.TouchToken(t.Context(), name, token); err != nil {
			t.Fatalf("%s with token %d: %v", name, token, err)
		}
	}
}
