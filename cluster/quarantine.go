package cluster

import (
	"errors"
	"fmt"

	"github.com/semanode/sema/cluster/internal/consensus"
)

// ErrQuarantined is returned by [Node.Err] if the node has found that its data is unsafe to use, for example because it
// is a copy of a running member. The data is kept, but [Open] rejects it from then on with the same error.
var ErrQuarantined = errors.New("the data directory is quarantined")

// quarantineKey is stored with the votes. Its value is the reason for the quarantine.
var quarantineKey = []byte("SemaQuarantined")

// quarantine stops the node permanently. Otherwise a service manager would restart it, perhaps at a moment when the
// problem cannot be detected. It blocks while it writes to the disk.
func (n *Node) quarantine(reason error) {
	cause := fmt.Errorf("%w: %w", ErrQuarantined, reason)
	if err := n.store.Set(quarantineKey, []byte(reason.Error())); err != nil { // the store has stopped the node
		n.log.Error("failed to record the quarantine: do not restart this node", "cause", cause)
	}
	n.fail(cause)
}

// checkQuarantine returns an error if an earlier process has quarantined the disk.
func (n *Node) checkQuarantine() error {
	reason, err := n.store.Get(quarantineKey)
	if err != nil && err.Error() != consensus.KeyNotFound {
		return fmt.Errorf("disk: %w", err)
	}
	if len(reason) > 0 {
		return fmt.Errorf("%w: %s", ErrQuarantined, reason)
	}
	return nil
}
