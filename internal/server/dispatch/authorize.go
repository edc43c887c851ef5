package dispatch

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/server/access"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/identity"
)

// target holds the parts of a request that authorization depends on.
type target struct {
	name   string          // a name or a prefix, depending on the command's scope
	within []string        // for onReadable, replaces name if it is not empty
	terms  *sema.Terms     // for an acquire, its options, which may list further names
	steps  []wire.SwapStep // for a Swap, replaces name
	items  int             // for onEachItem, the number of names
	// attempt, if set, is counted toward the identity's limit on clients. If the request names its lock
	// by token, it is not rejected at that limit: its attempt is cleared instead, so that the state
	// machine does not have to remember the client.
	attempt *sema.Attempt
	byToken bool
	// immediate means that this node responds from its own state, without waiting for a leader or a commit.
	immediate bool
}

// itemsPerCost is how many names of a bulk request cost as much as one request. About as many fit
// in one log entry.
const itemsPerCost = 256

// authorize returns nil if the caller may make the request now. Apart from the caller's own attempt, the result must
// not depend on the state of the cluster, because that would reveal it to callers without the read permission.
func (r *request) authorize(t target) error {
	c := r.caller
	onlyExistingLocks := len(t.steps) > 0 && !createsLock(t.steps)
	essential := r.command.essential || onlyExistingLocks
	r.priority = r.command.priority(t, essential)
	if c.origin.Exclusive && !essential && c.d.stopping.Err() != nil {
		return sema.ErrClosed
	}
	if err := r.checkPermission(t); err != nil || r.auth == nil {
		return err
	}
	if r.command == cmdExchange { // a probe is free, like a health check, or waiters would use up the rate
		return nil
	}
	repeated := t.attempt != nil && !t.byToken && r.command.right != access.Read && c.d.knowsAttempt(t.name, *t.attempt)
	err := r.charge(1+t.items/itemsPerCost, essential || repeated)
	if err == nil && t.attempt != nil {
		if err = c.d.cfg.Access.Client(r.auth.id, t.attempt.Client); err != nil && t.byToken {
			*t.attempt = sema.Attempt{}
			err = nil
		} else if repeated { // another node has counted its client
			err = nil
		}
	}
	if err != nil {
		r.auth = nil
	}
	return err
}

// checkPermission authenticates the caller and checks the command's permission. The request keeps this
// version of the caller's identity, even if the rules change before it is executed.
func (r *request) checkPermission(t target) error {
	c := r.caller
	if c.d.cfg.Access == nil {
		return nil
	}
	auth := c.authenticate()
	within, err := r.command.permits(auth, t)
	if err != nil {
		r.logDenial(err)
		if c.origin.Conn != nil && !isRoutine(err) {
			r.penalty = c.origin.Conn.Denied()
		}
		return err
	}
	r.auth = auth
	r.account = auth.account
	r.within = within
	return nil
}

// isRoutine reports whether every correct client gets this denial, which therefore is neither logged nor throttled.
func isRoutine(denial error) bool { return errors.Is(denial, identity.ErrExpired) }

func (r *request) logDenial(err error) {
	if isRoutine(err) {
		return
	}
	c := r.caller
	c.d.cfg.Access.Denied(c.Identity(), c.address(), r.command.method, err)
}

// charge counts the request toward its identity's rate. An essential request is never rejected.
func (r *request) charge(cost int, essential bool) (err error) {
	control := r.caller.d.cfg.Access
	if essential {
		r.penalty = control.Charge(r.auth.id, cost)
	} else {
		r.penalty, err = control.Spend(r.auth.id, cost)
	}
	return err
}

// permits returns an error unless the identity has the command's permission on the target. For
// onReadable, it returns the prefixes on which it has the permission.
func (cmd *command) permits(auth *authentication, t target) (within []string, err error) {
	if auth.err != nil {
		return nil, auth.err
	}
	id := auth.id
	switch cmd.scope {
	case onName:
		return nil, mayOnNames(id, cmd.right, t)
	case onReadable:
		return permittedPrefixes(id, cmd.right, t)
	case onAllUnder:
		return nil, mayOnAll(id, cmd.right, t.name)
	case onAnyName:
		return nil, id.MayAnywhere(cmd.right)
	case onCluster:
		return nil, id.May(cmd.right, "")
	case onEachItem, withoutAuth:
		return nil, nil
	}
	return nil, &sema.DeniedError{Identity: id.Name(), Right: "to call a method with no assigned permission"}
}

// mayOnNames returns nil if an identity has a permission on every name of a request.
func mayOnNames(id *access.Identity, right access.Right, t target) error {
	for i := range t.steps {
		if err := id.May(right, t.steps[i].Name); err != nil {
			return err
		}
	}
	if len(t.steps) > 0 {
		return nil
	}
	if err := id.May(right, t.name); err != nil || t.terms == nil {
		return err
	}
	for p := range t.terms.Also.All() {
		if err := id.May(right, p.Name); err != nil {
			return err
		}
	}
	return nil
}

// permittedPrefixes returns the parts of the requested prefixes on which an identity has a permission,
// in the order of the request. It returns an error if there are none.
func permittedPrefixes(id *access.Identity, right access.Right, t target) (within []string, denied error) {
	requested := t.within[:min(len(t.within), sema.MaxWithin)] // validation rejects more
	if len(requested) == 0 {
		requested = []string{t.name}
	}
	for _, prefix := range requested {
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

// mayOnAll returns nil if an identity has a permission on all names with this prefix. A request that is
// only partly permitted is rejected as a whole. Otherwise some locks would remain without an
// explanation.
func mayOnAll(id *access.Identity, right access.Right, prefix string) error {
	if id.Has(right, prefix) {
		return nil
	}
	within, err := id.Within(right, prefix)
	if err != nil {
		return err
	}
	return &partlyDenied{sema.DeniedError{Identity: id.Name(), Right: right.String(), Name: prefix}, within}
}

// partlyDenied is the error for a permission that an identity has on only some of the names.
type partlyDenied struct {
	denied sema.DeniedError
	within []string // the permitted prefixes
}

// shownPrefixes is the number of prefixes that the error lists.
const shownPrefixes = 5

func (e *partlyDenied) Error() string {
	var within []string
	for i, prefix := range e.within {
		if i == shownPrefixes {
			within = append(within, fmt.Sprintf("and %d more", len(e.within)-i))
			break
		}
		within = append(within, fmt.Sprintf("%q", prefix))
	}
	return fmt.Sprintf("permission denied: identity %s has the right %q on only some of the names that start with %q: use %s",
		e.denied.Identity, e.denied.Right, e.denied.Name, strings.Join(within, ", "))
}

func (e *partlyDenied) Unwrap() error { return &e.denied }

// errPermissionsChanged ends a watch. A new watch reports the state under the new permissions.
var errPermissionsChanged = status.Error(codes.Unavailable, "the caller's read permissions changed: restart the watch")

// recheck returns an error if the current rules no longer allow an authorized request as it is.
func (r *request) recheck(t target) error {
	if r.auth == nil {
		return nil
	}
	within, err := r.command.permits(r.caller.authenticate(), t)
	if err == nil && !slices.Equal(within, r.within) {
		return errPermissionsChanged
	}
	return err
}

// whileAllowed returns a context that is canceled, with the reason as its cause, when the rules no
// longer allow the request or the caller's JWT expires. stop releases the context and returns that reason, if any.
func (r *request) whileAllowed(ctx context.Context, t target) (_ context.Context, stop func() error) {
	if r.auth == nil {
		return ctx, func() error { return nil }
	}
	ctx, cancel := context.WithCancelCause(ctx)
	var revoked atomic.Pointer[error]
	revoke := func(err error) {
		revoked.Store(&err)
		cancel(err)
	}
	check := func() {
		if err := r.recheck(t); err != nil {
			revoke(err)
		}
	}
	var expiry *time.Timer
	if !r.auth.until.IsZero() {
		expiry = r.auth.afterExpiry(ctx, func() { revoke(identity.ErrExpired) })
	}
	remove := r.caller.d.cfg.Access.OnChange(check)
	check() // the rules may have changed since the request was authorized
	return ctx, func() error {
		remove()
		if expiry != nil {
			expiry.Stop()
		}
		cancel(nil)
		if err := revoked.Load(); err != nil {
			r.logDenial(*err)
			return *err
		}
		return nil
	}
}
