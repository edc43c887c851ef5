package cluster

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/semanode/sema/cluster/internal/capacity"
	"github.com/semanode/sema/internal/lib/telemetry/asynclog"
)

// maxSilentTimeouts is the number of election timeouts without contact from the leader after which a
// node is not ready.
const maxSilentTimeouts = 2

// A check is the result of one health check.
type check struct {
	name    string
	problem string // empty if the check passed
	note    string // optional detail that is not a failure
}

// Unready returns human-readable reasons why the node should not receive requests now, or none if
// it is ready. A node is not ready if it is not a voter, has no leader or cannot forward to it, lags too far
// behind, has a stalled disk or is shutting down. After a start, it lags until it has applied every entry that was
// committed at that time. Unready does not block.
func (n *Node) Unready() []string { return failures(n.readiness()) }

// WaitReady blocks until the node is ready; see [Node.Unready]. If ctx is done first, it returns
// [context.Cause] of ctx, unwrapped. After a timeout, it also logs the last known reason as a warning.
func (n *Node) WaitReady(ctx context.Context) error {
	for reasons := n.Unready(); len(reasons) > 0; reasons = n.Unready() {
		select {
		case <-time.After(readyPollPeriod):
		case <-ctx.Done():
			if ctx.Err() == context.DeadlineExceeded {
				n.warnNotReady(reasons)
			}
			return context.Cause(ctx)
		case <-n.done:
			return n.closedError()
		}
	}
	return nil
}

// warnNotReady logs why WaitReady has timed out.
func (n *Node) warnNotReady(reasons []string) {
	reason := strings.Join(reasons, "; ")
	if failure := n.joinFailure.Load(); failure != nil { // all other reasons follow from it
		reason = "not a member yet: " + *failure
	}
	n.log.Warn("timed out waiting for the node to become ready", "because", reason)
	asynclog.Flush(readyLogTimeout, n.log) // the program may exit without closing the node
}

func (n *Node) readiness() []check {
	return []check{n.checkRunning(), n.checkFatalError(), n.checkVoter(), n.checkLeader(), n.checkBehind(), n.checkDisk()}
}

// liveness returns the checks whose failure requires a restart.
func (n *Node) liveness() []check {
	c := n.checkFatalError()
	if n.directoryCheck.restartUnsafe.Load() {
		c = check{name: c.name, note: "do not restart this node: " + c.problem}
	}
	return []check{c}
}

func failures(checks []check) []string {
	var all []string
	for _, c := range checks {
		if c.problem != "" {
			all = append(all, c.name+": "+c.problem)
		}
	}
	return all
}

func (n *Node) checkRunning() check {
	c := check{name: "running"}
	select {
	case <-n.stopping:
		c.problem = "the node is shutting down"
	default:
	}
	return c
}

func (n *Node) checkFatalError() check {
	c := check{name: "sound"}
	if err := n.Err(); err != nil {
		c.problem = err.Error()
	} else if err := n.machine.Err(); err != nil {
		c.problem = err.Error()
	}
	return c
}

// checkVoter fails until this node counts toward the majority, so that a rolling deployment does not
// stop the next node before then. It uses the committed membership, because a promotion can be reverted.
func (n *Node) checkVoter() check {
	c := check{name: "voter"}
	r := n.record.get()
	_, members := n.members.get()
	switch {
	case !r.IsMember() && r.Joined:
		c.problem = "not a member yet: if this node lost its disk, remove it from the cluster so that it can join again"
	case !r.IsMember():
		c.problem = "not a member yet: a new cluster needs all its initial members; " +
			"if this node lost its disk, remove it from the cluster and join it again"
	case r.Joined && !slices.ContainsFunc(members, func(s raft.Server) bool { return s.ID == r.ServerID() && s.Suffrage == raft.Voter }):
		c.problem = "not a voter yet: the leader promotes a new member when it has caught up"
	}
	return c
}

func (n *Node) checkLeader() check {
	c := check{name: "leader"}
	leader, _ := n.watcher.get()
	if leader.ID == "" {
		c.problem = "no leader: check that a majority of the nodes is running and reachable from this node"
	} else if n.leaderLink.cannotForward(leader) {
		c.problem = cannotForwardProblem
	}
	return c
}

func (n *Node) checkBehind() check {
	c := check{name: "up-to-date"}
	silence := n.sinceContact()
	limit := maxSilentTimeouts * n.cfg.ElectionTimeout
	if c.problem = n.commitProgress.behind(n.raft.AppliedIndex(), n.raft.CommitIndex()); c.problem == "" && silence > limit {
		c.problem = fmt.Sprintf("last contact with the leader was %v ago (limit %v)", silence.Round(time.Millisecond), limit)
	}
	return c
}

func (n *Node) checkDisk() check {
	c := check{name: "disk"}
	if n.store.SlowOperations() > 0 {
		c.problem = fmt.Sprintf("stalled: an operation has taken more than %v", n.store.SlowAfter())
	}
	if free, needed := n.space.Usage(); free < needed { // not a failure: the node still serves renewals and releases
		c.note = fmt.Sprintf("nearly full: %s free, %s needed", capacity.Megabytes(free), capacity.Megabytes(needed))
	}
	return c
}

// sinceContact returns the time since the last contact from the leader. It is zero on the leader, and
// before the first contact.
func (n *Node) sinceContact() time.Duration {
	last := n.raft.LastContact()
	if last.IsZero() || n.raft.State() == raft.Leader {
		return 0
	}
	return time.Since(last)
}

// HealthHandler returns a handler for /livez and /readyz. Both respond with 200, or with 503 and
// one line per problem. With "?verbose" they list all checks.
//
// /livez fails if the node must be restarted, because it is shutting down after a fatal error or
// has stopped. It passes while a restart is unsafe; see [Node.Done]. /readyz fails if [Node.Unready]
// returns any reason. The handler keeps working after the node has stopped.
func (n *Node) HealthHandler() http.Handler { return healthHandler(func() *Node { return n }) }

// NewHTTPHandler returns a handler for /livez, /readyz and /metrics, which it serves from gatherer.
// The node function should return nil while the node is still opening, which can take a while; the
// handler then reports the node as live but not ready. The function must be safe for concurrent
// use.
func NewHTTPHandler(node func() *Node, gatherer prometheus.Gatherer) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("/", healthHandler(node))
	mux.Handle("GET /metrics", metricsHandler(gatherer))
	return mux
}

func metricsHandler(gatherer prometheus.Gatherer) http.Handler {
	return promhttp.HandlerFor(gatherer, promhttp.HandlerOpts{
		MaxRequestsInFlight: 4,
		Timeout:             10 * time.Second,
		ErrorHandling:       promhttp.ContinueOnError,
	})
}

func healthHandler(node func() *Node) http.Handler {
	mux := http.NewServeMux()
	serve := func(path string, checks func(*Node) []check, opening check) {
		mux.Handle("GET "+path, checksHandler(func() []check {
			if n := node(); n != nil {
				return checks(n)
			}
			return []check{opening}
		}))
	}
	serve("/livez", (*Node).liveness, check{name: "opening"})
	serve("/readyz", (*Node).readiness, check{name: "opening", problem: "the node is starting"})
	return mux
}

// checksHandler returns a handler that responds with the results of checks.
func checksHandler(checks func() []check) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, verbose := r.URL.Query()["verbose"]
		writeChecks(w, checks(), verbose)
	})
}

func writeChecks(w http.ResponseWriter, checks []check, verbose bool) {
	problem := failures(checks)
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	var b strings.Builder
	switch {
	case verbose:
		for _, c := range checks {
			switch {
			case c.problem != "":
				fmt.Fprintf(&b, "[-] %s: %s\n", c.name, c.problem)
			case c.note != "":
				fmt.Fprintf(&b, "[+] %s: %s\n", c.name, c.note)
			default:
				fmt.Fprintf(&b, "[+] %s\n", c.name)
			}
		}
	case len(problem) == 0:
		b.WriteString("ok\n")
	default:
		b.WriteString(strings.Join(problem, "\n") + "\n")
	}
	if len(problem) > 0 {
		w.WriteHeader(http.StatusServiceUnavailable)
	}
	_, _ = io.WriteString(w, b.String()) // fails only if the client has disconnected
}

const (
	// maxBehind is the number of committed entries that a ready node may have left to apply.
	maxBehind = 1000
	// commitProgressPeriod is the longest interval at which followers poll the leader for its commit index.
	commitProgressPeriod = time.Second
	// readyLogTimeout is how long a blocked logger can delay WaitReady beyond its deadline.
	readyLogTimeout = 50 * time.Millisecond
	// readyPollPeriod is the polling interval of WaitReady.
	readyPollPeriod = 10 * time.Millisecond
)

// commitProgress tracks the commit indexes that leaders have reported since this node started. Raft's
// own commit index cannot show how far a follower lags, because it never exceeds the follower's log.
type commitProgress struct {
	first atomic.Uint64 // the first commit index reported; 0 if none
	last  atomic.Uint64 // the highest commit index reported

	// firstApplied is set once the state machine has applied first. Raft's applied index cannot show that, because it
	// includes the entries that are only queued for the state machine.
	firstApplied atomic.Bool
}

// leaderCommitted records the commit index of a leader. Only one goroutine may call it.
func (p *commitProgress) leaderCommitted(committed uint64) {
	p.last.Store(max(p.last.Load(), committed))
	p.first.CompareAndSwap(0, committed)
}

// behind returns the reason why a node with the given applied index is not ready, or "". The node must
// first apply everything that was committed when it started. After that it may lag by maxBehind
// entries.
func (p *commitProgress) behind(applied, committed uint64) string {
	first := p.first.Load()
	last := max(p.last.Load(), committed)
	switch {
	case first == 0:
		return "no commit index received from a leader yet: check that this node can reach the leader's raft address"
	case applied < first, last > applied+maxBehind:
		return fmt.Sprintf("%d committed entries are not applied yet", max(last, applied)-applied)
	case !p.firstApplied.Load():
		return "the entries that were committed before the start are not applied yet"
	}
	return ""
}
