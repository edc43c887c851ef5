// Package redisload runs clients of the Redis gateway next to native lockers on the same names, and checks that their
// history is linearizable and that the commands of each connection took effect in order.
package redisload

import (
	"fmt"
	"math"
	"sync"
	"time"
)

// kind is the type of an operation.
type kind string

const (
	setNX   kind = "SET NX"
	get     kind = "GET"
	del     kind = "DEL"
	token   kind = "SEMA.TOKEN"
	lockAll kind = "lock script"
	extend  kind = "extend script"
	unlock  kind = "unlock script"

	nativeAcquire kind = "native acquire"
	nativeRenew   kind = "native renew"
	nativeRelease kind = "native release"
	// nativeSwap tries to change a native lock without the gateway, whose own check would hide a missing one in the cluster.
	nativeSwap kind = "swap on a native lock"
	// unseenGrant is a native grant in the log that its waiter never received. The leader may undo it at any time.
	unseenGrant kind = "unacknowledged native grant"
)

// The replies that are not values or numbers.
const (
	replyOK      = "OK"
	replyNil     = "nil"
	replyNative  = "native" // the write was rejected because the lock is native
	replyUnknown = "unknown"
	replyFailed  = "failed" // the command was not sent, or the gateway guarantees that it had no effect
)

// nativePrefix precedes the owner in the value of a native lock.
const nativePrefix = "sema-lock:"

// never is the end of an operation whose reply was lost, and the expiry of a lock without a TTL.
const never = time.Duration(math.MaxInt64)

// groupSize is the number of keys in a group. An operation uses the keys of one group, so groups are checked separately.
const groupSize = 2

func keyName(group, key int) string { return fmt.Sprintf("g%d/%d", group, key) }

// op is an operation and its reply.
type op struct {
	client string
	// connection is set for the operations of pipelines, which are recorded in the order sent.
	connection string

	kind  kind
	group int
	keys  []int
	value string        // or the owner; unique for each acquire
	ttl   time.Duration // 0 for none

	start, end time.Duration
	reply      string
	token      uint64 // in the reply, or 0
}

// answered reports whether the reply shows the state of the keys.
func (o op) answered() bool { return o.reply != replyUnknown && o.reply != replyFailed }

func (o op) String() string {
	return fmt.Sprintf("%v to %v, %s: %s, keys %v, value %q, TTL %v: %s, token %d",
		o.start, o.end, o.client, o.kind, o.keys, o.value, o.ttl, o.reply, o.token)
}

// History records operations. It is safe for concurrent use.
type History struct {
	now func() time.Duration

	mu         sync.Mutex
	ops        []op
	unexpected []error
	private    int // number of private groups
}

// NewHistory returns an empty history. now must use the time base of the journal that is passed to [History.Check].
func NewHistory(now func() time.Duration) *History { return &History{now: now} }

// record calls do, which sets the reply, and records the operation.
func (h *History) record(o op, do func(*op)) op {
	o.start = h.now()
	do(&o)
	o.end = h.now()
	h.mu.Lock()
	defer h.mu.Unlock()
	h.ops = append(h.ops, o)
	return o
}

// fail records a reply that no fault explains.
func (h *History) fail(err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.unexpected = append(h.unexpected, err)
}

// Counts returns the number of operations by kind and reply, such as "SET NX: OK". All values count as "value".
func (h *History) Counts() map[string]int {
	h.mu.Lock()
	defer h.mu.Unlock()
	counts := map[string]int{}
	for _, o := range h.ops {
		what := string(o.kind)
		reply := o.reply
		if o.kind == get && reply != replyNil && o.answered() {
			reply = "value"
		}
		if o.kind == setNX && o.ttl == 0 {
			what += " without a TTL"
		}
		if o.connection != "" {
			what = "pipelined " + what
		}
		counts[what+": "+reply]++
	}
	return counts
}

// generation is how long clients use the same keys. An operation with a lost reply stays concurrent with all later ones
// in its group, so new keys keep the linearizability check fast.
const generation = 30 * time.Second

const groupsPerGeneration = 2

func (h *History) newPrivateGroup() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.private++
	return privateGroup + h.private
}

// groups returns the number of groups so far. The last groupsPerGeneration are in use.
func (h *History) groups() int { return (int(h.now()/generation) + 1) * groupsPerGeneration }
