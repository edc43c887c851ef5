package cluster

import (
	"errors"
	"fmt"
	"math"
	"runtime/debug"

	"github.com/semanode/sema/fsm"
)

// If the state needs more memory than a node has, the system would kill the node while it reads the state, and again
// after each restart. So the node checks the size while it reads, and ends by itself, with an error that has the
// figures.

// startShare is how much of its memory a node may fill with the state while it starts, in percent. Leaders keep the
// state below [stateShare]. It can only be larger if the node had more memory before, or ran an older version.
const startShare = 60

// maxStateAtStart is how many bytes the state may take while the node starts. Zero: any.
func (n *Node) maxStateAtStart() uint64 { return n.maxMemory() / 100 * startShare }

// limitStateAtStart makes the state machine fail if the state takes more than maxStateAtStart, until hasStarted lifts
// the limit.
func (n *Node) limitStateAtStart() { n.machine.SetMemoryLimit(n.maxStateAtStart()) }

// hasStarted reports whether the node has applied everything that was committed when it started. Then it also lifts
// the limit of limitStateAtStart.
func (n *Node) hasStarted() bool {
	if n.checkBehind().wrong != "" {
		return false
	}
	n.machine.SetMemoryLimit(0)
	return true
}

// explainRoomError adds what to do to an error that comes from too little memory. It returns other errors unchanged.
func (n *Node) explainRoomError(err error) error {
	var room *fsm.MemoryLimitError
	if !errors.As(err, &room) {
		return err
	}
	return fmt.Errorf("not enough memory: the state needs at least %s but may use only %s, which is %d%% of %s. Give the node at least %s, and raise max-memory or GOMEMLIMIT if they are set. If no node can have that much, drop unneeded locks (semanode snapshot save, then snapshot restore --drop-prefix). The data on disk is intact: %w",
		megabytes(room.Needed), megabytes(room.Allowed), startShare, n.memoryLimitSource(), megabytes(room.Needed/stateShare*100), err)
}

// memoryLimitSource says how much memory the node may use, and which setting decides that.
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
