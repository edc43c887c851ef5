//go:build linux

package nodes

import (
	"context"
	"fmt"
	"os/exec"
	"strings"

	"github.com/semanode/sema/tests/conformance/internal/poll"
	"github.com/semanode/sema/tests/conformance/internal/proc"
)

// Save writes a backup of the cluster to a new file, for [Config.Backup].
func (n *Node) Save(ctx context.Context, path string) error {
	return runCommand(ctx, n.args[0], "snapshot", "save", path, "--endpoints", n.clientAddr)
}

// runCommand runs a command to its end. An error includes the command's output.
func runCommand(ctx context.Context, program string, args ...string) error {
	ctx, cancel := context.WithTimeout(ctx, poll.Patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Env = proc.Command(program).Env
	if output, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("semanode %s: %w: %s", strings.Join(args, " "), err, output)
	}
	return nil
}
