package transport

import (
	"context"
	"errors"
	"slices"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/semanode/sema/access"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/transport/semav1"
)

var errOutcomes = errors.New("the response does not have one result per lock")

// stream is a [grpc.StreamServerInterceptor]. It ends a stream when the access rules change so that
// the caller is not known any more, or may not open such a stream any more. Each request in the
// stream is checked by the rules of its time.
func (a *authorizer) stream(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
	need, inTable := requirements[info.FullMethod]
	if inTable && need.scope == toAnyone {
		return handle(srv, stream)
	}
	c := a.newCaller(stream.Context())
	still := need.check(nil)
	cost := 1
	var watched watchedNames
	switch {
	case !inTable, need.scope == onNames:
		still = noRight
	case need.scope == onPrefix: // authorizedStream narrows the request, when it has come
		still = func(id *access.Identity) error { return watched.stillAllowed(id, need.right) }
		cost = 0
	case need.scope == onName: // authorizedStream checks, when the name has come
		still = func(*access.Identity) error { return nil }
		cost = 0
	case need.scope == onCalls:
		cost = 0 // each call in it has a cost of its own
	}
	if err := c.authorize(info.FullMethod, cost, still); err != nil {
		c.delayAnswer(stream.Context())
		return ErrorToStatus(err)
	}
	ctx, cancel := context.WithCancelCause(context.WithValue(stream.Context(), callerKey{}, c))
	defer cancel(nil)
	defer a.control.OnChange(func() {
		if err := c.stillAllowed(still); err != nil {
			cancel(err)
		}
	})()
	if err := c.stillAllowed(still); err != nil { // the rules may have changed before OnChange
		c.control.Denied(c.name(), c.from, info.FullMethod, err)
		return ErrorToStatus(err)
	}
	ended := make(chan error, 1)
	a.wg.Go(func() {
		ended <- handle(srv, &authorizedStream{ServerStream: stream, ctx: ctx, caller: c, need: need, method: info.FullMethod, watched: &watched})
	})
	var err error
	begun := false // the handler still runs, and may have changed something
	select {
	case err = <-ended:
	case <-ctx.Done():
		select {
		case err = <-ended:
		default:
			err = context.Cause(ctx)
			if stream.Context().Err() != nil { // the client has gone
				err = <-ended
			} else { // do not wait: a handler that reads from the stream ends only after this has returned
				c.control.Denied(c.name(), c.from, info.FullMethod, err)
				begun = true
			}
		}
	}
	if need.audit != "" {
		a.control.Audit(need.audit, c.name(), c.from, err)
	}
	err = ErrorToStatus(err)
	if begun { // clients take an error with a detail for one that changed nothing
		err = status.Error(status.Code(err), status.Convert(err).Message())
	}
	return err
}

// authorizedStream checks each request of a stream, if requests name what they are about.
type authorizedStream struct {
	grpc.ServerStream
	ctx    context.Context
	caller *caller
	need   requirement
	method string

	watched *watchedNames
}

// watchedNames is what a stream of changes tells of.
type watchedNames struct {
	mu     sync.Mutex
	asked  []string // prefixes; nil: the request has not come yet
	within []string // those that its caller may read
}

// errRightsChanged ends a stream of changes. Whoever begins another one is told what counts now.
var errRightsChanged = status.Error(codes.Unavailable, "the caller's read permissions changed: restart the watch")

// narrow limits a request for changes to the names that the caller may read.
func (w *watchedNames) narrow(c *caller, method string, right access.Right, m *semav1.WatchRequest) error {
	if err := wire.ValidateWithin(m.GetWithin()); err != nil {
		return err
	}
	asked := prefixes(m.GetPrefix(), m.GetWithin())
	w.mu.Lock()
	defer w.mu.Unlock()
	err := c.authorize(method, 1, func(id *access.Identity) (denied error) {
		w.within, denied = allowedWithin(id, right, asked)
		return denied
	})
	if err == nil {
		w.asked, m.Within = asked, w.within
	}
	return err
}

// stillAllowed returns an error if the caller may read more or less of it than before.
func (w *watchedNames) stillAllowed(id *access.Identity, right access.Right) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.asked == nil {
		return nil
	}
	within, err := allowedWithin(id, right, w.asked)
	if err == nil && !slices.Equal(within, w.within) {
		return errRightsChanged
	}
	return err
}

// Context implements [grpc.ServerStream].
func (s *authorizedStream) Context() context.Context { return s.ctx }

// RecvMsg implements [grpc.ServerStream].
func (s *authorizedStream) RecvMsg(m any) error {
	if err := s.ServerStream.RecvMsg(m); err != nil || s.need.scope != onName && s.need.scope != onPrefix {
		return err
	}
	defer s.caller.delayAnswer(s.ctx)
	if s.need.scope == onPrefix {
		watch, ok := m.(*semav1.WatchRequest)
		if !ok {
			return ErrorToStatus(s.caller.authorize(s.method, 0, noRight))
		}
		return ErrorToStatus(s.watched.narrow(s.caller, s.method, s.need.right, watch))
	}
	err := s.caller.authorize(s.method, 1, s.need.check(m))
	if err == nil {
		err = s.caller.countClientOf(s.method, m)
	}
	if err != nil {
		return ErrorToStatus(err)
	}
	s.ctx = withCallerAccount(s.ctx, s.caller.allowedAs.account)
	return nil
}

// authorizeCall is authorize for a call in an exchange.
func (c *caller) authorizeCall(call *Call) error {
	right := callRights[0]
	if int(call.Method) < len(callRights) {
		right = callRights[call.Method]
	}
	k := c.authenticate()
	if k.err == nil && k.id.Has(right, call.Name) { // the usual case, without the allocation of a closure
		call.Account = k.account
		keeps := call.Method == MethodTouch || call.Method == MethodRelease
		if err := c.charge(k.id, 1, keeps); err != nil {
			return err
		}
		undo := call.Method == MethodRelease && cancelsAttempt(call.Token, &call.Attempt)
		return c.countClient(k.id, &call.Attempt, keeps && !undo)
	}
	return c.authorizeAs(k, "Exchange", 0, func(id *access.Identity) error { return id.May(right, call.Name) })
}

// stillAllowed returns nil if the current access rules know the caller and allow this.
func (c *caller) stillAllowed(still func(*access.Identity) error) error {
	k := c.authenticate()
	if k.err != nil {
		return k.err
	}
	return still(k.id)
}

// whileAllowed calls cancel when the caller loses the right to acquire this name, until stop is
// called. So a call that waits in line is not granted the hold after that.
func whileAllowed(ctx context.Context, name string, cancel func()) (stop func()) {
	c := callerOf(ctx)
	if c == nil {
		return func() {}
	}
	check := func() {
		if k := c.authenticate(); k.err != nil || k.id.May(access.Acquire, name) != nil {
			cancel()
		}
	}
	stop = c.control.OnChange(check)
	check() // the rules may have changed since they were asked
	return stop
}
