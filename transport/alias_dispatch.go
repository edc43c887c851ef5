package transport

import "github.com/semanode/sema/internal/dispatch"

// SomebodyElse replaces the owner of a lock in responses to callers that may acquire the name but
// not read it. The token in such a response is 0.
const SomebodyElse = dispatch.SomebodyElse

// Calls counts the calls that a [Server] or a [Local] handles. Each call is counted once, whatever
// its protocol. A nil Calls counts nothing. Its methods are:
//
//   - Read() []CallsOf: the statistics of each method.
//   - Acquires(sema.Status) uint64: the number of Acquire and Wait calls that returned the status.
//   - Open() (calls, exchanges int): the numbers of pending calls and open Exchange streams.
type Calls = dispatch.Calls

// NewCalls returns a Calls with all counters at zero.
func NewCalls() *Calls { return dispatch.NewCalls() }

// CallsOf holds the statistics of one method: its name (Method), the number of calls by result code
// (Codes, which always includes "OK"), and a histogram of their duration in nanoseconds (Took).
type CallsOf = dispatch.CallsOf

// Waits limits the memory that waiting calls use on a node. All Servers and Locals of the node
// share one Waits. A nil Waits has no limit. Waits and other calls in progress may each use the limit, and
// watches a quarter more. Its methods are:
//
//   - Bound(most uint64): changes the limit. Calls that are already waiting are not affected.
//   - Read() (now, most uint64): the current and the estimated maximum number of waiting calls.
//   - CallMemory() (bytes, rejections uint64): the memory of the other calls, and how many were rejected.
type Waits = dispatch.Waits

// NewWaits returns a Waits for the given node ID, with a limit of most bytes.
func NewWaits(node string, most uint64) *Waits { return dispatch.NewWaits(node, most) }
