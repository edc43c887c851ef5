package wire

import (
	"strings"

	"github.com/semanode/sema"
)

// poolQueueSuffix ends the owner of a pool's queue lock in every client that has pools. A pool is a convention of the
// clients, so nothing else distinguishes its queue from an ordinary lock.
const poolQueueSuffix = " (pool queue)"

// PoolQueueOwner returns the owner under which a caller holds a pool's queue lock. It shortens a long owner, which must be
// valid, so that the result is valid too.
func PoolQueueOwner(owner string) string {
	length := min(len(owner), sema.MaxOwnerBytes-len(poolQueueSuffix))
	wholeCharacters := strings.ToValidUTF8(owner[:length], "")
	return wholeCharacters + poolQueueSuffix
}

// IsPoolQueueOwner reports whether a lock with this owner is the queue lock of a pool.
func IsPoolQueueOwner(owner string) bool { return strings.HasSuffix(owner, poolQueueSuffix) }
