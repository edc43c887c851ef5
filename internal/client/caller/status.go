package caller

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"google.golang.org/grpc"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/client/rpcclient"
	"github.com/semanode/sema/internal/client/rpcclient/nodeconn"
	"github.com/semanode/sema/internal/core/apierror"
	"github.com/semanode/sema/internal/lib/system/errno"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
)

var (
	// errNoStatus marks the cause of a failed status call, which proves nothing about the leader.
	errNoStatus = errors.New("cannot query any node, so the state of the cluster is unknown")
	errTLS      = errors.New("the TLS handshake failed")
)

// Status combines the views of all endpoints, unless req is for one node or the node is in this process.
func (c *Caller) Status(ctx context.Context, req wire.StatusRequest) (sema.ClusterStatus, error) {
	if req.NodeOnly || c.nodes.local {
		resp, _, err := unary(ctx, c, readCall, &semav1.StatusRequest{NodeOnly: req.NodeOnly}, semav1.SemaClient.Status)
		return wire.StatusFromWire(resp), err
	}
	ctx, span := c.startSpan(ctx, semav1.Sema_Status_FullMethodName)
	views, err := c.awaitViews(ctx)
	if span != nil {
		wire.EndCall(span, err)
	}
	if err != nil {
		return sema.ClusterStatus{}, err
	}
	for _, v := range views {
		if !v.failed() {
			rpcclient.RecordView(ctx, rpcclient.View{Endpoint: v.node.addr, Status: v.ClusterStatus})
		}
	}
	st, best := combine(views)
	if st.HasLeader() {
		c.nodes.succeeded(best, "") // so that the next call does not start at a broken endpoint
	}
	c.nodes.stopRedialing()
	return st, nil
}

// A view is the result of a status request to one endpoint.
type view struct {
	sema.ClusterStatus
	node *node
	err  error
}

func (v view) failed() bool { return v.err != nil }

// awaitViews queries all endpoints until at least one responds. It does not retry a failed TLS handshake.
func (c *Caller) awaitViews(ctx context.Context) ([]view, error) {
	t := c.newRetryState(readCall)
	t.isSurvey = true
	for ; ; t.backOff(ctx) {
		views := c.survey(ctx, c.survey(ctx, nil)) // the first pass may discover further addresses of a host name
		if len(views) == 0 {
			return nil, sema.ErrClosed
		}
		if slices.ContainsFunc(views, func(v view) bool { return !v.failed() }) {
			return views, nil
		}
		for _, v := range views {
			if rejectsCaller(v.err) { // no other endpoint has accepted the call
				return nil, v.err
			}
			if _, err := t.handleFailure(ctx, v.node, v.err, true); err != nil {
				return nil, err
			}
		}
		t.tried = nil
		if slices.ContainsFunc(views, func(v view) bool { return strings.Contains(v.err.Error(), "tls: ") }) {
			return nil, t.finalError(errTLS)
		}
		if ctx.Err() != nil {
			return nil, t.finalError(apierror.FromContext(ctx))
		}
	}
}

// survey concurrently makes one try at each endpoint that is not in views yet, and appends the results.
func (c *Caller) survey(ctx context.Context, views []view) []view {
	c.first.expect()
	known := len(views)
	c.nodes.mu.Lock()
	c.nodes.settleSpares()
	for _, n := range c.nodes.endpoints {
		c.nodes.dialSpare(n)
		if !slices.ContainsFunc(views, func(v view) bool { return v.node.addr == n.addr }) {
			views = append(views, view{node: n})
		}
	}
	if !c.nodes.closed {
		c.nodes.resolver.refresh(true)
	}
	c.nodes.mu.Unlock()
	var wg sync.WaitGroup
	for i := known; i < len(views); i++ {
		v := &views[i]
		wg.Go(func() {
			_, _, v.err = c.call(ctx, v.node, readCall, func(ctx context.Context, sc semav1.SemaClient, opts ...grpc.CallOption) error {
				// Other calls soon leave a node that is slow to connect, but that must not count as a failure here.
				if err := nodeconn.Connect(ctx, v.node.conn.Conn, c.tryTimeout); err != nil {
					return err
				}
				resp, err := sc.Status(ctx, &semav1.StatusRequest{}, opts...)
				v.ClusterStatus = wire.StatusFromWire(resp)
				return err
			})
			if !v.failed() {
				c.first.settle()
			}
		})
	}
	wg.Wait()
	return views
}

// combine returns the best view, completed from other views of the same cluster. At least one view must be valid.
// The Python and TypeScript clients follow the same rules, and all three are tested with tests/conformance/status.json.
func combine(views []view) (_ sema.ClusterStatus, source *node) {
	valid := slices.DeleteFunc(slices.Clone(views), view.failed)
	rank := func(v view) []uint64 {
		var endpoints, leaderTerm, reachable uint64
		for _, other := range valid {
			endpoints += count(v.ClusterID != "" && other.ClusterID == v.ClusterID)
		}
		for _, n := range v.Nodes {
			leaderTerm = max(leaderTerm, count(n.Leader)*n.Term)
			reachable += count(n.Err == "")
		}
		return []uint64{endpoints, leaderTerm, reachable}
	}
	best := slices.MaxFunc(valid, func(a, b view) int { return slices.Compare(rank(a), rank(b)) })
	st := best.ClusterStatus
	st.Nodes = slices.Clone(st.Nodes)
	for _, v := range valid {
		st.Queried = append(st.Queried, v.node.addr)
		for _, n := range v.Nodes {
			i := slices.IndexFunc(st.Nodes, func(own sema.NodeStatus) bool { return sameMember(own, n) })
			if v.ClusterID == st.ClusterID && i >= 0 && st.Nodes[i].Err != "" && n.Err == "" {
				n.Voter = st.Nodes[i].Voter
				st.Nodes[i] = n
			}
		}
	}
	for _, v := range views {
		st.Disagreements = append(st.Disagreements, v.disagreements(st)...)
		if v.ClusterID != "" && v.ClusterID != st.ClusterID {
			st.OtherCluster = true
		}
	}
	return st, best.node
}

func count(b bool) uint64 {
	if b {
		return 1
	}
	return 0
}

// disagreements describes how v differs from the combined status. That includes v's errors for the nodes that another
// endpoint reached, because the combined status has no other place for them.
func (v view) disagreements(st sema.ClusterStatus) (texts []string) {
	var reached, missed []string
	for _, n := range v.Nodes {
		if n.Err == "" {
			reached = append(reached, n.ID)
		} else if slices.ContainsFunc(st.Nodes, func(own sema.NodeStatus) bool { return sameMember(own, n) && own.Err == "" }) {
			missed = append(missed, n.ID+" ("+n.Err+")")
		}
	}
	who := "the node at " + v.node.addr
	if len(reached) == 1 { // a node always reaches itself
		who = fmt.Sprintf("%s at %s", reached[0], v.node.addr)
	}
	switch {
	case v.failed() && strings.Contains(errno.Normalize(v.err.Error()), "connection refused"): // without the advice for new users
		return []string{"cannot query " + v.node.addr + " (connection refused)"}
	case v.failed():
		return []string{"cannot query " + EndpointError{v.node.addr, v.err}.Error()}
	case v.ClusterID == "":
		texts = []string{who + " belongs to no cluster: it has lost its disk, or waits for a new cluster to form"}
	case v.ClusterID != st.ClusterID:
		texts = []string{who + " belongs to another cluster, " + v.ClusterID + ": two clients could hold the same lock, so correct the endpoints"}
	case len(v.Nodes) == 1 && len(reached) == 0:
		return []string{v.Nodes[0].ID + " at " + v.node.addr + " is not a member: it has lost its disk, or waits to be added"}
	case !slices.EqualFunc(v.Nodes, st.Nodes, sameMember):
		texts = []string{who + " has a different list of members: it is behind, or was removed"}
	}
	if len(missed) > 0 && v.ClusterID == st.ClusterID {
		texts = append(texts, who+" cannot reach running nodes on their Raft ports: "+strings.Join(missed, ", "))
	}
	return texts
}
