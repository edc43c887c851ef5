package cluster

import (
	"errors"
	"fmt"
	"math"
	"runtime/debug"

	"github.com/semanode/sema/fsm"
)

// startShare is the percentage of its memory that a starting node may fill with the state. Leaders keep
// the state below [stateShare], so it can be larger only if the node previously had more memory or ran
// an older version.
const startShare = 60

// StartLimit returns the limit for the state while the node starts, or zero if there is none. Without
// it, the operating system would kill a node whose state does not fit, again at every restart. With it,
// the node stops with an error that gives the figures; see [Memory.Explain].
func (n *Node) maxStateAtStart() uint64 { return n.maxMemory() / 100 * startShare }

// limitStateAtStart makes the state machine fail if the state takes more than maxStateAtStart, until hasStarted lifts
// the limit.
func (n *Node) limitStateAtStart() { n.machine.SetMemoryLimit(n.maxStateAtStart()) }

// hasStarted reports whether the node has applied everything that was committed when it started. Then it also lifts
// the limit of limitStateAtStart.
func (n *Node) hasStarted() bool {
	if n.checkBehind().problem != "" {
		return false
	}
	n.machine.SetMemoryLimit(0)
	return true
}

// Explain adds the fix to an error caused by a lack of memory. It returns other errors unchanged.
func (n *Node) explainRoomError(err error) error {
	var room *fsm.MemoryLimitError
	if !errors.As(err, &room) {
		return err
	}
	return fmt.Errorf("not enough memory: the state needs at least %s but may use only %s, which is %d%% of %s. Give the node at least %s, and raise max-memory or GOMEMLIMIT if they are set. If no node can have that much, drop unneeded locks (semanode snapshot save, then snapshot restore --drop-prefix). The data on disk is intact: %w",
		megabytes(room.Needed), megabytes(room.Allowed), startShare, n.memoryLimitSource(), megabytes(room.Needed/stateShare*100), err)
}

// describe returns the node's memory limit and the setting that determines it.
func (n *Node) memoryLimitSource() string {
	memory := n.maxMemory()
	by := "the memory of this machine or control group"
	if limit := debug.SetMemoryLimit(-1); n.cfg.MaxMemory != 0 {
		by = "max-memory"
	} else if limit != math.MaxInt64 && uint64(limit) == memory {
		by = "GOMEMLIMIT"
	}
	return fmt.Sprintf("%s (%s)", by, megabytes(memory))
}
