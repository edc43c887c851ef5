package caller

import (
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/stats"
	"google.golang.org/grpc/status"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/client/retry"
	"github.com/semanode/sema/internal/client/rpcclient/nodeconn"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
)

// Behind a proxy or a tunnel, the address that the leader advertises can belong to another cluster in the client's own
// network. A connection to an address that is known only from a hint therefore carries no call and no access token until it has
// reported the same cluster ID as the endpoints.

var (
	errOtherCluster = errors.New("it belongs to another cluster")
	errNoClusterID  = errors.New("the node belongs to no cluster yet")
	errReconnected  = status.Error(codes.Unavailable, "the connection was replaced")
)

const unusedHint = "not using the leader's advertised address"

// hintError is the cause in the warning about a failed check.
type hintError struct {
	error
	addr string
}

// WarningLine returns the whole warning, which semanode prints.
func (e hintError) WarningLine() string { return fmt.Sprintf("%s %s: %v", unusedHint, e.addr, e.error) }

// homeCluster identifies the cluster of a client's endpoints. It is guarded by nodes.mu.
type homeCluster struct {
	id string // as last reported by an endpoint; empty before that
	// source is an endpoint that has given a hint since then, or nil. It must confirm the ID, because its cluster may have been
	// restored or created again.
	source *node

	loggedMismatch, loggedError bool
}

// A clusterCheck guards the successive connections to a hinted address. As a [stats.Handler], it observes each new
// connection before any call can use it. As [credentials.PerRPCCredentials], which gRPC consults after it has selected
// the connection, it holds back the calls.
type clusterCheck struct {
	nodes *nodes
	node  *node

	// Guarded by nodes.mu.
	connection  int           // the number of the latest connection
	id          string        // as reported on that connection; empty before that
	running     chan struct{} // closed when the running check ends; nil if there is none
	err         error         // the result of the last check
	pause       time.Duration // grows with each failure
	pausedUntil time.Time
}

// recordHint records that source has reported the leader. ns.mu must be held.
func (ns *nodes) recordHint(source, leader *node) {
	leavesEndpoints := source.check == nil && leader.check != nil
	aboutToMove := leader == ns.leader && leader.connected() && leader.check.passed()
	if leavesEndpoints && leader != ns.preferred && !aboutToMove {
		ns.home.source = source
	}
}

// passed reports whether calls may be sent. An endpoint has a nil check, which always passes. nodes.mu must be held.
func (c *clusterCheck) passed() bool {
	if c == nil {
		return true
	}
	return c.nodes.home.source == nil && c.compare() == nil
}

// paused reports whether the connection has recently failed its check. nodes.mu must be held.
func (c *clusterCheck) paused() bool { return c != nil && time.Now().Before(c.pausedUntil) }

// isRunning reports whether a check is in progress. nodes.mu must be held.
func (c *clusterCheck) isRunning() bool { return c != nil && c.running != nil }

// compare returns an error unless the connection has reported the home cluster's ID. nodes.mu must be held.
func (c *clusterCheck) compare() error {
	switch {
	case c.id == "":
		return errReconnected
	case c.id == c.nodes.home.id:
		return nil
	}
	return errOtherCluster
}

// start begins a check in the background, if one is needed and due. nodes.mu must be held.
func (c *clusterCheck) start() {
	if c.passed() || c.running != nil || c.paused() || c.nodes.closed {
		return
	}
	c.running = make(chan struct{})
	c.nodes.closing.Go(c.run) // closing the connections ends its requests
}

// await returns nil once the check has passed. Its error makes a call try another node.
func (c *clusterCheck) await(ctx context.Context) error {
	c.nodes.mu.Lock()
	c.start()
	passed := c.passed()
	running := c.running
	c.nodes.mu.Unlock()
	if passed {
		return nil
	}
	if running != nil {
		select {
		case <-running:
		case <-ctx.Done():
			return status.FromContextError(ctx.Err()).Err()
		}
	}

	c.nodes.mu.Lock()
	defer c.nodes.mu.Unlock()
	err := c.err
	if c.nodes.closed {
		err = sema.ErrClosed
	} else if err == nil {
		err = c.compare() // the connection may have changed since
	}
	if err != nil {
		return status.Errorf(codes.Unavailable, "%s: %v", unusedHint, err)
	}
	return nil
}

// outdated reports whether the connection has reported an ID that does not pass at present. A multiplexed stream may then be
// open, for which gRPC does not consult the check again.
func (c *clusterCheck) outdated() bool {
	if c == nil {
		return false
	}
	c.nodes.mu.Lock()
	defer c.nodes.mu.Unlock()
	return c.id != "" && !c.passed()
}

// run requests the missing IDs. The endpoint comes last, so that it gets no request if the hinted address is unreachable.
func (c *clusterCheck) run() {
	var refreshed bool
	err := c.identifyNode()
	if err == nil {
		refreshed, err = c.nodes.identifyHome()
	}
	if err = c.finish(refreshed, err); err != nil && c.nodes.isFirstFailure(err) {
		c.nodes.log.Warn(unusedHint, "address", c.node.addr, "error", hintError{err, c.node.addr})
	}
}

// finish records and returns the result of a check whose requests have ended with err.
func (c *clusterCheck) finish(homeRefreshed bool, err error) error {
	c.nodes.mu.Lock()
	defer c.nodes.mu.Unlock()
	if err == nil {
		err = c.compare()
	}
	if err == errOtherCluster && !homeRefreshed { // the home cluster may have been restored, which the next hint will show
		err = errReconnected
	}
	c.err = err
	if err == nil {
		c.pause = 0
	} else if err != errReconnected {
		c.pause = min(max(2*c.pause, retry.MinClusterCheckPause), retry.MaxClusterCheckPause)
		c.pausedUntil = time.Now().Add(c.pause)
	}
	close(c.running)
	c.running = nil
	return err
}

// isFirstFailure reports whether to log a failed check. A mismatch is logged even after another error. An unreachable
// address is not logged, because that is normal behind a proxy.
func (ns *nodes) isFirstFailure(err error) bool {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	logged := &ns.home.loggedError
	if errors.Is(err, errOtherCluster) {
		logged = &ns.home.loggedMismatch
	}
	if *logged || isUnreachable(err) {
		return false
	}
	*logged = true
	return true
}

// isUnreachable reports whether a request failed because its node is down, silent or shutting down.
func isUnreachable(err error) bool {
	code := status.Code(err)
	return code == codes.Unavailable || code == codes.Canceled || timedOut(err) || errors.Is(err, sema.ErrClosed)
}

// connectionKey marks the context of a check's own request. Its value is an *int, which receives the number of the connection.
type connectionKey struct{}

// identifyNode requests the cluster ID on the latest connection, unless it is known.
func (c *clusterCheck) identifyNode() error {
	c.nodes.mu.Lock()
	known := c.id != ""
	c.nodes.mu.Unlock()
	if known {
		return nil
	}
	var connection int
	ctx := context.WithValue(context.Background(), connectionKey{}, &connection)
	id, err := c.node.clusterID(nodeconn.KeepOpen(ctx)) // a renewal may be waiting for a slow node
	if err != nil {
		return err
	}

	c.nodes.mu.Lock()
	defer c.nodes.mu.Unlock()
	if connection != c.connection {
		return errReconnected
	}
	c.id = id
	return nil
}

// identifyHome requests the cluster ID from the endpoint that gave the latest hint, unless it has confirmed the ID since.
func (ns *nodes) identifyHome() (refreshed bool, err error) {
	ns.mu.Lock()
	source := ns.home.source
	ns.mu.Unlock()
	if source == nil {
		return false, nil
	}
	id, err := source.clusterID(context.Background())
	if status.Code(err) == codes.Unavailable { // only the connection may have failed
		id, err = source.clusterID(context.Background())
	}

	ns.mu.Lock()
	defer ns.mu.Unlock()
	switch {
	case isUnreachable(err) && ns.home.id != "": // the last ID stays valid
	case err != nil:
		return false, fmt.Errorf("cannot get the cluster ID of %s: %w", source.addr, err)
	default:
		ns.home.id = id
	}
	ns.home.source = nil
	return true, nil
}

// clusterID returns the ID of the cluster of n, which is never empty.
func (n *node) clusterID(ctx context.Context) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, retry.DialTimeout+retry.MaxResponseTime)
	defer cancel()
	ctx = context.WithValue(ctx, idRequestKey{}, true)
	resp, err := n.client.Status(ctx, &semav1.StatusRequest{NodeOnly: true})
	if err != nil {
		return "", wire.ErrorFromStatus(err)
	}
	if resp.GetClusterId() == "" {
		return "", errNoClusterID
	}
	return resp.GetClusterId(), nil
}

// GetRequestMetadata blocks a call until the check has passed. Probes and the check's own request are exempt.
func (c *clusterCheck) GetRequestMetadata(ctx context.Context, _ ...string) (map[string]string, error) {
	if connection, ok := ctx.Value(connectionKey{}).(*int); ok {
		c.nodes.mu.Lock()
		defer c.nodes.mu.Unlock()
		*connection = c.connection
		return nil, nil
	}
	if isProbe(ctx) {
		return nil, nil
	}
	return nil, c.await(ctx)
}

// isBypassed reports whether ctx belongs to an exempt request that is sent although the check has not passed.
func (c *clusterCheck) isBypassed(ctx context.Context) bool {
	isExempt := ctx.Value(connectionKey{}) != nil || isProbe(ctx)
	if c == nil || !isExempt {
		return false
	}
	c.nodes.mu.Lock()
	defer c.nodes.mu.Unlock()
	return !c.passed()
}

func isProbe(ctx context.Context) bool {
	info, _ := credentials.RequestInfoFromContext(ctx)
	return info.Method == healthv1.Health_Check_FullMethodName
}

// HandleConn resets the check for a new connection. gRPC opens one only when the previous one accepts no more calls.
func (c *clusterCheck) HandleConn(_ context.Context, event stats.ConnStats) {
	if _, began := event.(*stats.ConnBegin); !began {
		return
	}
	c.nodes.mu.Lock()
	defer c.nodes.mu.Unlock()
	c.connection++
	c.id = ""
	c.pause = 0
	c.pausedUntil = time.Time{}
}

func (*clusterCheck) RequireTransportSecurity() bool                                    { return false }
func (*clusterCheck) TagConn(ctx context.Context, _ *stats.ConnTagInfo) context.Context { return ctx }
func (*clusterCheck) TagRPC(ctx context.Context, _ *stats.RPCTagInfo) context.Context   { return ctx }
func (*clusterCheck) HandleRPC(context.Context, stats.RPCStats)                         {}
