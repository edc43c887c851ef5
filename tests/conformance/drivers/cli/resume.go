//go:build linux

package main

import (
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"strings"

	"github.com/semanode/sema/tests/conformance/protocol"
)

// Detach implements [protocol.Resumer] with "semanode acquire", which leaves its lock held.
func (c cli) Detach(ctx context.Context, a *protocol.Acquisition) protocol.Event {
	cmd := exec.CommandContext(ctx, c.semanode, "acquire", a.Name,
		"--endpoints", strings.Join(c.open.Endpoints, ","),
		"--owner", a.Owner,
		"--ttl", a.TTL.Duration().String(),
		"--wait", "1h",
		"--output", "json",
	)
	cmd.Stderr = os.Stderr
	output, err := cmd.Output()
	if err != nil {
		return failed(err)
	}
	var grant struct {
		Token json.Number `json:"token"`
	}
	if err := json.Unmarshal(output, &grant); err != nil {
		return failed(err)
	}
	token, err := grant.Token.Int64()
	if err != nil {
		return failed(err)
	}
	a.Acquired(uint64(token), protocol.Now())
	return protocol.Event{Outcome: protocol.Released}
}

// Resume implements [protocol.Resumer]. Only the flags differ from those of any other block.
func (c cli) Resume(ctx context.Context, a *protocol.Acquisition) protocol.Event {
	return c.Run(ctx, a)
}
