package compat_test

import (
	"context"
	"encoding/json"
	"regexp"
	"strings"
	"testing"

	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/wire"
)

// A change of version must not look like a copied, reverted or misconfigured node.

// ownWarning matches a warning that a node reports itself, unlike those about an unfinished upgrade.
var ownWarning = regexp.MustCompile(`^n\d+: `)

func (c *mixed) expectRunning(i int) {
	c.t.Helper()
	if p := c.processes[i]; !p.Running() {
		c.t.Errorf("n%d has stopped by itself: %v", i+1, p.Cmd.ProcessState)
	}
}

// expectNoWarnings queries each upgraded node on its own, because a released node drops the warnings of its peers.
func (c *mixed) expectNoWarnings() {
	c.t.Helper()
	for i, program := range c.programs {
		if program != current.program(c.t) {
			continue
		}
		_, out := run(c.t, program, "status", "--data-dir", c.dirs[i], "-o", "json") // exits with 1 during an election
		var status struct{ Warnings []string }
		if err := json.Unmarshal(out, &status); err != nil {
			c.t.Fatalf("the status of n%d is %q: %v", i+1, out, err)
		}
		for _, warning := range status.Warnings {
			if ownWarning.MatchString(warning) {
				c.t.Errorf("the status of n%d has the warning %q", i+1, warning)
			}
		}
	}
}

func expectNoLostEntries(t *testing.T, log string) {
	t.Helper()
	for line := range strings.Lines(log) {
		if strings.Contains(line, "lost entries") {
			t.Errorf("a node logged %s", line)
		}
	}
}

// expectHealthy checks that an embedded node is still running and has no warnings.
func expectHealthy(t *testing.T, n *cluster.Node) {
	t.Helper()
	if err := n.Err(); err != nil {
		t.Errorf("the node has stopped by itself: %v", err)
	}
	st, err := n.Backend().Status(context.Background(), wire.StatusRequest{NodeOnly: true})
	if err != nil || st.Nodes[0].Warnings != "" {
		t.Errorf("got the status %+v, %v, want no warnings", st, err)
	}
}
