package caller

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/client/retry"
	"github.com/semanode/sema/internal/core/apierror"
	"github.com/semanode/sema/internal/lib/failpoint"
	"github.com/semanode/sema/internal/wire"
)

// maxHops limits the number of consecutive redirects. Without it, two nodes that each report the
// other as the leader would keep the client in a tight loop.
const maxHops = 3

// retryState is the state of one call across all its tries.
type retryState struct {
	*Caller
	kind         kind
	isSurvey     bool // the call requests the status from all endpoints
	maybeApplied bool // an earlier try may have been applied, but its response was lost
	hops         int  // redirects followed since the last backoff
	backoff      retry.Backoff
	failingSince time.Time // the first backoff; zero before it
	tried        []*node   // nodes that failed in the current round through the endpoints
	lastErrors   []EndpointError
	rejected     accessRejections

	rejections  int       // consecutive rejections by an intermediary; see countRejection
	lastUnknown *node     // the last node that returned "outcome unknown"
	lastBusy    *node     // the last node that timed out while it was busy
	began       time.Time // start of the current try; only set for a waitCall

	// A waitCall leaves a node that has lost the leader; see avoidsCutOff.
	cutOff     *node
	cutOffAt   time.Time
	connecting bool // a try on another node has since timed out waiting for its connection
}

func (c *Caller) newRetryState(kind kind) *retryState {
	return &retryState{Caller: c, kind: kind, backoff: retry.Backoff{Base: c.backoffBase, Max: c.backoffMax}}
}

// handleFailure processes a failed try. It returns either the call's final error, or whether to retry
// without a backoff.
func (t *retryState) handleFailure(ctx context.Context, n *node, err error, sent bool) (immediately bool, final error) {
	t.first.failed(n, err, sent)
	action, applied := classify(err, sent)
	if action == finalResponse {
		t.responded()
		return false, err
	}
	t.maybeApplied = t.maybeApplied || applied
	if errors.Is(err, sema.ErrClosed) && t.nodes.local { // there is no other node
		action = giveUp
	}
	if action == giveUp && t.nodes.local && ctx.Err() != nil { // the node may have returned the cause of ctx
		return false, t.finalError(apierror.FromContext(ctx))
	}
	if action == giveUp && !t.mayBeAcceptedElsewhere(err) {
		return false, t.giveUpError(err)
	}
	t.record(ctx, n.addr, err)
	if err != errTryLeftOpen {
		t.recordOutcome(n, err, sent)
	}
	if t.kind == waitCall && applied {
		t.backoff.Waited(time.Since(t.began))
	}
	if t.tracer != nil {
		traceFailedTry(ctx, n, err)
	}
	t.log.Debug("try failed", "endpoint", n.addr, "sent", sent, "error", err)
	if action == giveUp {
		return t.recordRejection(n, err), nil
	}
	if t.countRejection(err) {
		return false, t.finalError(rejectionError(err))
	}
	if errors.Is(err, sema.ErrOutcomeUnknown) {
		t.nodes.lostLeader(t.life, n, false)
	}
	if action == tryAnother && errors.Is(err, sema.ErrOutcomeUnknown) && t.lastUnknown != n && (t.kind != waitCall || t.nodes.local) {
		// The node is healthy but has just lost its leader. It will be among the first to learn of the
		// next one. A waiter cannot afford to stay: if only this node is cut off, its queue position is running out.
		t.lastUnknown = n
		action = tryAgain
	}
	if timedOut(err) && err != errTryLeftOpen && n.backlog() > 0 && !n.silent() && (!sent || t.lastBusy != n) {
		// The timeout may not have allowed for the load yet. An unsent call is still waiting for its connection.
		t.lastBusy = n
		action = tryAgain
	}
	if t.kind == waitCall && t.maybeApplied && errors.Is(err, sema.ErrOverloaded) {
		action = tryAnother // the node may have no memory for the waiter, whose queue position is running out
	}
	if action == tryAgain || expired(ctx) { // the node is not at fault
		return false, nil
	}
	if t.kind == waitCall {
		t.recordWaitFailure(n, err, sent)
	}
	t.tried = append(t.tried, n)
	notLeader, ok := errors.AsType[*sema.NotLeaderError](err)
	if action != tryLeader || !ok {
		t.nodes.failed(n, !sent, t.hangPenalty(ctx, err, sent))
		return false, nil
	}
	usableHint := t.nodes.redirected(n, notLeader.Leader.GRPCAddr)
	t.nodes.lostLeader(t.life, n, !usableHint)
	if !usableHint || t.hops == maxHops {
		return false, nil
	}
	t.hops++
	return true, nil
}

// giveUpError returns the error for a call that ends because a retry cannot fix err.
func (t *retryState) giveUpError(err error) error {
	if t.kind != readCall && t.maybeApplied {
		return &sema.OutcomeUnknownError{Cause: err}
	}
	if !apierror.Documented(err) {
		return t.noLeader(err)
	}
	return err
}

// recordWaitFailure updates the state for avoidsCutOff.
func (t *retryState) recordWaitFailure(n *node, err error, sent bool) {
	switch {
	case errors.Is(err, sema.ErrOutcomeUnknown):
		t.cutOff = n
		t.cutOffAt = time.Now()
		t.connecting = false
	case t.cutOff != nil && t.cutOff != n && !sent && !n.down():
		t.connecting = true
		t.backoff.Waited(time.Since(t.began)) // the wait for the connection has paced the tries
	}
}

// avoidsCutOff reports whether a waiter must keep trying the nodes that are slow to connect. The node that has lost the
// leader would hold the request in expectation of an election, until the queue position has nearly run out.
func (t *retryState) avoidsCutOff() bool {
	return t.connecting && time.Since(t.cutOffAt) < retry.CutOffAvoidTime
}

// expired reports whether ctx is done or its deadline has passed. Nodes receive the deadline too, and
// may report that it has passed before the local timer fires.
func expired(ctx context.Context) bool {
	deadline, ok := ctx.Deadline()
	if ctx.Err() != nil {
		return true
	}
	return ok && !time.Now().Before(deadline)
}

func timedOut(err error) bool {
	return status.Code(err) == codes.DeadlineExceeded || errors.Is(err, context.DeadlineExceeded)
}

// hangPenalty returns how long to avoid a node that accepted a call but did not respond. It is five
// times the try's timeout, so that calls lose at most a fifth of their time to such a node.
func (t *retryState) hangPenalty(ctx context.Context, err error, sent bool) time.Duration {
	if !sent || !timedOut(err) {
		return 0
	}
	return 5 * t.timeLimit(ctx, nil, time.Now())
}

// record stores a node's latest error for the call's final error. An error that follows the expiry of
// ctx does not replace an earlier, more informative one.
func (t *retryState) record(ctx context.Context, addr string, err error) {
	i := slices.IndexFunc(t.lastErrors, func(e EndpointError) bool { return e.Endpoint == addr })
	switch {
	case i < 0:
		t.lastErrors = append(t.lastErrors, EndpointError{Endpoint: addr, Err: err})
	case !expired(ctx):
		t.lastErrors[i].Err = err
	}
}

// backOff sleeps before the next try. It returns early if ctx is done or the client is closed.
func (t *retryState) backOff(ctx context.Context) {
	budget := t.budget
	mayBeQueued := t.kind == waitCall && t.maybeApplied
	if t.kind == renewCall || mayBeQueued { // a delay could cost a lock or a queue position
		budget = nil
	}
	if t.failingSince.IsZero() {
		t.failingSince = time.Now()
	}
	budget.Sleep(ctx, t.life.Done(), t.backoff.Next(), t.backoffMax)
	t.hops = 0
}

// next returns the node for the next try, which pick selects, and whether that starts a new round through the endpoints.
func (t *retryState) next(pick func(tried []*node) (*node, bool, error)) (n *node, newRound bool, err error) {
	t.first.expect()
	if t.failingSince.IsZero() {
		return pick(t.tried)
	}
	skip := t.nodes.redial(t.failingSince)
	if t.avoidsCutOff() {
		skip = append(skip, t.cutOff)
	}
	if n, newRound, err = pick(slices.Concat(t.tried, skip)); newRound && slices.Contains(skip, n) {
		n, _, err = pick(skip)
	}
	return n, newRound, err
}

// responded records that the call got its final response.
func (t *retryState) responded() {
	t.first.settle()
	if !t.failingSince.IsZero() {
		t.budget.Succeeded()
		t.nodes.stopRedialing()
	}
}

// finalError returns the error for a call that gives up without a response, for example because its
// context is done or the client was closed.
func (t *retryState) finalError(cause error) error {
	switch {
	case t.kind != readCall && t.maybeApplied:
		return &sema.OutcomeUnknownError{Cause: fmt.Errorf("%w; %s", cause, describeEndpoints(t.lastErrors))}
	case errors.Is(cause, sema.ErrClosed):
		return cause
	}
	return t.noLeader(cause)
}

// noLeader returns the error for a call that got no response and changed nothing.
func (t *retryState) noLeader(cause error) error {
	if t.isSurvey {
		cause = apierror.WithKind(errNoStatus, cause)
	}
	err := &NoLeaderError{Endpoints: t.lastErrors, Cause: cause}
	if t.convertNoLeader == nil {
		return err
	}
	return t.convertNoLeader(err)
}

// retryAction is the next step after a failed try.
type retryAction int

const (
	tryAnother    retryAction = iota // this node cannot respond, but another may
	tryLeader                        // this node redirects to the leader
	tryAgain                         // this node can respond later
	giveUp                           // every node would reject the call
	finalResponse                    // the error is the cluster's final response
)

// classify returns the next step after a try failed with err, and whether that try may have been
// applied. sent is whether the request may have left this process.
func classify(err error, sent bool) (action retryAction, applied bool) {
	switch {
	case errors.Is(err, sema.ErrOutcomeUnknown):
		return tryAnother, true
	case errors.Is(err, sema.ErrNotHeld), errors.Is(err, sema.ErrNotFound),
		errors.Is(err, sema.ErrAttemptFinished), errors.Is(err, sema.ErrFull):
		return finalResponse, false
	case errors.Is(err, sema.ErrNotLeader):
		return tryLeader, false
	case errors.Is(err, sema.ErrOverloaded):
		return tryAgain, false // other nodes would forward it to the same queue
	case errors.Is(err, sema.ErrClosed):
		return tryAnother, false
	case errors.Is(err, sema.ErrInvalid), errors.Is(err, sema.ErrDenied), errors.Is(err, sema.ErrUnauthenticated),
		errors.Is(err, sema.ErrLimit), errors.Is(err, sema.ErrMembership), errors.Is(err, sema.ErrUpgrading):
		return giveUp, false // but see mayBeAcceptedElsewhere
	}
	st, ok := status.FromError(err)
	if !ok {
		return giveUp, true // an error from a newer version
	}
	if failpoint.On(failpoint.TrustedProxyError) && wire.Refuses(st.Code()) {
		return giveUp, false
	}
	return tryAnother, sent
}

// maxRejections is the number of consecutive rejections by an intermediary that end a call. It is large
// enough to tolerate a single one, such as a stream reset by a proxy, and to try every node of most
// clusters.
const maxRejections = 5

// minAcceptedWait is how long a Wait must last to prove that its request was accepted, regardless of
// the error that ends it.
const minAcceptedWait = 10 * time.Second

// errRejected is the prefix of errors that did not come from a node.
var errRejected = errors.New("request rejected by an intermediary: check any proxy between the client and the nodes")

// errTooLarge replaces errRejected if gRPC rejected a message for its size.
var errTooLarge = errors.New("message too large: request fewer items at once")

// tooLarge reports whether gRPC rejected a message for its size, here or on a node. gRPC has no
// separate code for this, and a follower forwards only the text.
func tooLarge(err error) bool {
	if errors.Is(err, sema.ErrOutcomeUnknown) || status.Code(err) == codes.ResourceExhausted {
		return strings.Contains(err.Error(), "larger than max (")
	}
	return false
}

// rejectionError returns the cause for a call that gives up after too many rejections, of which err is
// the last.
func rejectionError(err error) error {
	if tooLarge(err) {
		return apierror.WithKind(err, errTooLarge)
	}
	return apierror.WithKind(err, errRejected)
}

// countRejection counts rejections that did not come from a node, and reports whether to give up. They may
// come from a proxy or from gRPC on either side, and the request may still have taken effect.
func (t *retryState) countRejection(err error) bool {
	switch st, ok := status.FromError(err); {
	case tooLarge(err):
		t.rejections++
	case !ok, t.kind == waitCall && time.Since(t.began) > minAcceptedWait: // a node responded, or accepted the call
		t.rejections = 0
	case wire.Refuses(st.Code()):
		t.rejections++
	}
	return t.rejections >= maxRejections
}
