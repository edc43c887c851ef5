package compat_test

import (
	"strings"
	"testing"

	"github.com/semanode/sema/internal/testutil"
)

// TestTypeScriptPrograms runs the programs with each combination of package and node.
func TestTypeScriptPrograms(t *testing.T) {
	t.Parallel()
	forPairs(t, func(t *testing.T, p pair) {
		runTypeScript(t, p.client, startOpenNode(t, p.node), p.node)
	})
}

// TestTypeScriptThroughFollower runs the same programs with the previous package against a follower of another version
// than its leader.
func TestTypeScriptThroughFollower(t *testing.T) {
	t.Parallel()
	forRoutes(t, mixedRoutes, func(t *testing.T, via route) {
		runTypeScript(t, previous, via.start(t, false), current)
	})
}

// runTypeScript runs the programs against addr. Those that start a node or a command use the binary of the version cli.
func runTypeScript(t *testing.T, client release, addr string, cli release) {
	t.Helper()
	makeBusyNames(t, addr)
	for _, topic := range []string{"locks", "scheduling", "fencing", "mark-done", "election", "spread"} {
		t.Run(topic, func(t *testing.T) {
			command(t, "node", client.path(t, "typescript/compat/"+topic+".js"), addr, cli.program(t))
		})
	}
}

// makeBusyNames creates the lock "forever", which has no TTL, and reserves "reserved" and "pool". The only holder of
// "pool" expires.
func makeBusyNames(t *testing.T, addr string) {
	t.Helper()
	program := current.program(t)
	awaitMultiLocks(t, current, addr)
	startGateway(t, current, addr).expect("SET forever value NX", "+OK")
	command(t, program, "acquire", "pool", "--permits", "2", "--ttl", "100ms", "--endpoints", addr)
	command(t, program, "acquire", "blocker", "--ttl", "1h", "--endpoints", addr)
	waiter := launch(t, program, "lock", "reserved", "--also", "pool", "--permits", "2", "--also", "blocker", "--ttl", "1s", "--endpoints", addr, "--", "true")
	testutil.Until(t, "the multi-lock is queued", func() bool { return strings.Contains(waiter.Stderr.String(), "position 1") })
}
