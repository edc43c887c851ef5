package transport

import (
	"context"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/semanode/sema"
	"github.com/semanode/sema/access"
	"github.com/semanode/sema/internal/clientport"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/transport/semav1"
)

// authorizer decides which calls of the client port are allowed, before anything else looks at
// them. A nil one allows all.
type authorizer struct {
	control        *access.Control
	insecureTokens bool
	stopping       context.Context
	wg             sync.WaitGroup // handlers of streams
}

func newAuthorizer(cfg ServerConfig, stopping context.Context) *authorizer {
	if cfg.Access == nil {
		return nil
	}
	return &authorizer{control: cfg.Access, insecureTokens: cfg.InsecureTokens, stopping: stopping}
}

// interceptors make a server use the authorizer.
func (a *authorizer) interceptors() (i interceptors) {
	if a == nil {
		return i
	}
	return interceptors{[]grpc.UnaryServerInterceptor{a.unary}, []grpc.StreamServerInterceptor{a.stream}}
}

// options returns the server options that the authorizer needs besides.
func (a *authorizer) options(port *clientport.Port) []grpc.ServerOption {
	if a == nil {
		return nil
	}
	return []grpc.ServerOption{grpc.InTapHandle(port.LimitAnonymousCalls(func(ctx context.Context) bool { return a.newCaller(ctx).authenticate().err == nil }))}
}

// wait waits until all handlers of streams have returned.
func (a *authorizer) wait() {
	if a != nil {
		a.wg.Wait()
	}
}

// unary is a [grpc.UnaryServerInterceptor].
func (a *authorizer) unary(ctx context.Context, m any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
	need, known := requirements[info.FullMethod]
	if known && need.scope == toAnyone {
		return handle(ctx, m)
	}
	c := a.newCaller(ctx)
	ctx = context.WithValue(ctx, callerKey{}, c)
	defer c.delayAnswer(ctx)
	touches, many := m.(*semav1.TouchAllRequest)
	var err error
	switch {
	case !known:
		err = c.authorize(info.FullMethod, 0, noRight)
	case need.scope == onNames && many:
		return c.touchAll(ctx, touches, handle)
	case need.scope == onNames: // only touchAll can check such a request
		err = c.authorize(info.FullMethod, 0, noRight)
	case need.scope == onPrefix:
		err = c.narrowList(info.FullMethod, need.right, m)
	default:
		if err = c.authorize(info.FullMethod, 1, need.check(m)); err == nil {
			err = c.countClientOf(info.FullMethod, m)
		}
	}
	if err != nil {
		return nil, ErrorToStatus(err)
	}
	resp, err := handle(withCallerAccount(ctx, c.allowedAs.account), m)
	if need.audit != "" {
		a.control.Audit(need.audit, c.name(), c.from, err, auditDetails(m, resp)...)
	}
	if err == nil {
		c.redactMessage(m, resp)
	}
	return resp, err
}

// authorize returns nil if the caller may make a call of this method and cost. allowed reports
// whether its identity has the right. The cost counts towards the rate of the identity. The result
// must not depend on the state of the cluster, because callers without the right to read could
// learn something about it.
func (c *caller) authorize(method string, cost int, allowed func(*access.Identity) error) error {
	return c.authorizeAs(c.authenticate(), method, cost, allowed)
}

// authorizeAs is authorize for a caller who is authenticated already.
func (c *caller) authorizeAs(k *authentication, method string, cost int, allowed func(*access.Identity) error) error {
	err := k.err
	if err == nil {
		err = allowed(k.id)
	}
	if err != nil {
		c.control.Denied(k.name(), c.from, method, err)
		if c.conn != nil {
			c.delay = max(c.delay, c.conn.Denied())
		}
		return err
	}
	c.allowedAs = k
	if cost == 0 {
		return nil
	}
	return c.charge(k.id, cost, neverRefused[method])
}

// charge counts a call towards the rate of an identity. Calls of methods that are neverRefused are
// counted, too, but are carried out at any rate.
func (c *caller) charge(id *access.Identity, cost int, keeps bool) (err error) {
	var pause time.Duration
	if keeps {
		pause = c.control.Charge(id, cost)
	} else {
		pause, err = c.control.Spend(id, cost)
	}
	c.delay = max(c.delay, pause)
	return err
}

// delayAnswer waits before a caller is told that calls were refused.
func (c *caller) delayAnswer(ctx context.Context) {
	pause := min(c.delay, clientport.MaxDelay)
	if c.delay = 0; pause == 0 || c.conn == nil {
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(c.stopping, cancel)()
	c.conn.Delay(ctx, pause)
}

// noRight refuses all callers. It is for methods that are missing in the requirements by mistake.
func noRight(id *access.Identity) error {
	return &sema.DeniedError{Identity: id.Name(), Right: "to call a method with no assigned permission"}
}

// check returns a function that reports whether an identity may make this request. m is nil if the
// request has not been received yet.
func (n requirement) check(m any) func(*access.Identity) error {
	return func(id *access.Identity) error {
		switch n.scope {
		case onName:
			if named, ok := m.(interface{ GetName() string }); ok {
				return id.May(n.right, named.GetName())
			}
		case onAllUnder:
			if under, ok := m.(interface{ GetPrefix() string }); ok {
				return mayOnAll(id, n.right, under.GetPrefix())
			}
		case onAnything:
			return id.MayAnywhere(n.right)
		case onCluster:
			return id.May(access.Admin, "")
		case onCalls:
			return nil
		}
		return noRight(id)
	}
}

// narrowList limits a request for a list to the names that the caller may read.
func (c *caller) narrowList(method string, right access.Right, m any) error {
	list, ok := m.(*semav1.ListRequest)
	if !ok {
		return c.authorize(method, 0, noRight)
	}
	asked := prefixes(list.GetPrefix(), list.GetWithin())
	var within []string
	err := c.authorize(method, 1, func(id *access.Identity) (denied error) {
		within, denied = allowedWithin(id, right, asked)
		return denied
	})
	switch {
	case err != nil:
		return err
	case wire.ValidateWithin(list.GetWithin()) != nil:
		return wire.ValidateWithin(list.GetWithin())
	}
	list.Within = within // in order, if what was asked was
	return nil
}

// prefixes returns what a request for many names asks for.
func prefixes(prefix string, within []string) []string {
	if len(within) == 0 {
		return []string{prefix}
	}
	return within[:min(len(within), MaxWithin)]
}

// allowedWithin returns the part of these prefixes on which an identity has a right. It is an error if there is none.
func allowedWithin(id *access.Identity, right access.Right, asked []string) (within []string, denied error) {
	for _, prefix := range asked {
		allowed, err := id.Within(right, prefix)
		if err != nil {
			denied = err
		}
		within = append(within, allowed...)
	}
	if len(within) > 0 {
		return within, nil
	}
	return nil, denied
}

// touchAll touches the holds that the caller may touch, and answers for all others that this was
// denied. If it refused the whole request instead, a client that loses one right would lose all of
// its holds.
func (c *caller) touchAll(ctx context.Context, m *semav1.TouchAllRequest, handle grpc.UnaryHandler) (any, error) {
	all := m.GetHolds()
	cost := 1 + len(all)/256 // about as many go into one entry
	if err := c.authorize(semav1.Sema_TouchAll_FullMethodName, cost, func(id *access.Identity) error { return nil }); err != nil {
		return nil, ErrorToStatus(err)
	}
	if n := len(all); n > MaxTouches { // before each is checked
		return nil, ErrorToStatus(wire.TooManyTouches(n))
	}
	if err := c.countClientOf(semav1.Sema_TouchAll_FullMethodName, m); err != nil {
		return nil, ErrorToStatus(err)
	}
	id := c.allowedAs.id
	ctx = withCallerAccount(ctx, c.allowedAs.account)
	outcomes := make([]*semav1.TouchOutcome, len(all))
	allowed := &semav1.TouchAllRequest{Attempt: m.GetAttempt()}
	var places []int
	var denied error
	for i, h := range all {
		if err := id.May(access.Acquire, h.GetName()); err != nil {
			denied = err
		} else {
			allowed.Holds, places = append(allowed.Holds, h), append(places, i)
			continue
		}
		outcomes[i] = &semav1.TouchOutcome{Error: wire.CodeOf(denied)}
	}
	if denied != nil {
		c.control.Denied(c.name(), c.from, semav1.Sema_TouchAll_FullMethodName, denied)
	}
	if len(places) == len(all) {
		return handle(ctx, m)
	}
	if len(places) > 0 {
		resp, err := handle(ctx, allowed)
		if err != nil {
			return nil, err
		}
		touched, ok := resp.(*semav1.TouchAllResponse)
		if !ok || len(touched.GetOutcomes()) != len(places) {
			return nil, ErrorToStatus(&sema.OutcomeUnknownError{Cause: errOutcomes})
		}
		for i, place := range places {
			outcomes[place] = touched.GetOutcomes()[i]
		}
	}
	return &semav1.TouchAllResponse{Outcomes: outcomes}, nil
}

// auditDetails returns the details of a call for the audit log, besides the caller.
func auditDetails(m, resp any) []any {
	switch m := m.(type) {
	case *semav1.ForceReleaseRequest:
		list := []any{"name", m.GetName(), "token", m.GetToken()}
		if r, ok := resp.(*semav1.ForceReleaseResponse); ok {
			list = append(list, "owner", r.GetInfo().GetOwner())
		}
		return list
	case *semav1.EndHoldsRequest:
		list := []any{"prefix", m.GetPrefix()}
		if r, ok := resp.(*semav1.EndHoldsResponse); ok {
			list = append(list, "holds", r.GetEnded())
		}
		return list
	case *semav1.JoinRequest:
		return []any{"member", m.GetId(), "raft-addr", m.GetRaftAddr()}
	case *semav1.RemoveRequest:
		return []any{"member", m.GetId(), "force", m.GetForce()}
	case *semav1.TransferLeadershipRequest:
		if r, ok := resp.(*semav1.TransferLeadershipResponse); ok {
			return []any{"to", r.GetId()}
		}
		return []any{"to", m.GetId()}
	}
	return nil
}
