package caller

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/status"

	"github.com/semanode/sema/internal/lib/text/secret"
)

// noResponseAfter is the time from a client's first try to the warning that no node has responded. It leaves half a
// second of the documented 3 s for scheduling delays.
const noResponseAfter = 2500 * time.Millisecond

// firstResponse logs one warning if a new client gets no response from any node. Calls keep trying, so a wrong address
// or missing TLS settings would otherwise look like a hang.
type firstResponse struct {
	nodes   *nodes
	report  func(causes string) // see Config.WarnNoResponse
	settled atomic.Bool         // no warning is needed any more; set with mu held
	pending sync.WaitGroup

	mu       sync.Mutex
	timer    *time.Timer          // nil before the first try
	failures map[string]failedTry // by address
}

type failedTry struct {
	cause    string
	rejected bool // the address accepted a connection, and the request failed with more than a timeout
}

func newFirstResponse(nodes *nodes, report func(causes string)) *firstResponse {
	f := &firstResponse{nodes: nodes, report: report, failures: map[string]failedTry{}}
	f.settled.Store(nodes.local)
	return f
}

// expect must be called before each try. The first call starts the timer.
func (f *firstResponse) expect() {
	if f.settled.Load() {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.timer == nil && !f.settled.Load() {
		f.pending.Add(1)
		f.timer = time.AfterFunc(noResponseAfter, func() {
			defer f.pending.Done()
			f.warn()
		})
	}
}

// failed records a failed try. The error of a node counts as a response.
func (f *firstResponse) failed(n *node, err error, sent bool) {
	if f.settled.Load() {
		return
	}
	if _, fromGRPC := status.FromError(err); !fromGRPC {
		f.settle()
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if !isSilence(err) {
		// A proxy can reject the multiplexed stream before the request has been sent on it.
		f.failures[n.addr] = failedTry{cause: connectionCause(err), rejected: sent || n.connected()}
	} else if _, known := f.failures[n.addr]; !known { // any other cause is more specific
		f.failures[n.addr] = failedTry{cause: silentAddress}
	}
}

// settle cancels the warning, for example because a node has responded.
func (f *firstResponse) settle() {
	if f.settled.Load() {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.settled.Store(true)
	if f.timer != nil && f.timer.Stop() {
		f.pending.Done()
	}
}

// close cancels the warning, or waits until it has been logged.
func (f *firstResponse) close() {
	f.settle()
	f.pending.Wait()
}

func (f *firstResponse) warn() {
	causes := f.causes()
	f.settle()
	if len(causes) > 0 {
		f.report(secret.Hide(strings.Join(causes, ", ")))
	}
}

// causes describes each endpoint's failure. It returns nil if a node has responded.
func (f *firstResponse) causes() (causes []string) {
	f.nodes.mu.Lock()
	endpoints := slices.Clone(f.nodes.endpoints)
	f.nodes.mu.Unlock()
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.settled.Load() {
		return nil
	}
	for _, n := range endpoints {
		failure := f.failures[n.addr]
		// The node responds to probes while it holds the request, for example during an election. If a request has
		// failed instead, the connection may only lead to a proxy.
		if n.connected() && !failure.rejected {
			return nil
		}
		cause := cmp.Or(failure.cause, silentAddress)
		if failure.cause == "" && n.idle() {
			cause = "not tried yet"
		}
		causes = append(causes, fmt.Sprintf("%s (%s)", n.addr, cause))
	}
	return causes
}
