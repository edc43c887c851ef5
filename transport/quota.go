package transport

import (
	"context"

	"google.golang.org/grpc/metadata"

	"github.com/semanode/sema"
	"github.com/semanode/sema/access"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/transport/semav1"
)

func newAccount(id *access.Identity) *Account {
	return &Account{Identity: id.Name(), Holds: id.Limits().Holds, Tickets: id.Limits().Tickets,
		AllHolds: id.Cluster().Holds, AllNames: id.Cluster().Names}
}

// account returns the account of the call that ctx belongs to. If the client called this node, that
// is the client's account. Otherwise it is the one that the node which passed the call on has sent.
// It is nil without access control.
func (h *handler) account(ctx context.Context) *Account {
	if a, ok := ctx.Value(accountContextKey{}).(*Account); ok {
		return a
	}
	if !h.fromNodes {
		return nil
	}
	if values := metadata.ValueFromIncomingContext(ctx, wire.AccountKey); len(values) == 1 {
		return wire.DecodeAccount(values[0])
	}
	return nil
}

// forwardAccount returns out, which is the context of a call that is passed on, with the account of
// ctx.
func (h *handler) forwardAccount(out, ctx context.Context) context.Context {
	if a := h.account(ctx); a != nil {
		return metadata.AppendToOutgoingContext(out, wire.AccountKey, wire.EncodeAccount(a))
	}
	return out
}

// countClient counts the clients of an identity: see [access.Control.Client]. The state machine
// remembers every client that is named in an attempt, so calls of a client beyond the limit are
// refused. Calls that touch or release a hold by its token are still carried out, but without their
// attempt, so that the state machine does not learn of the client.
func (c *caller) countClient(id *access.Identity, a *sema.Attempt, byToken bool) error {
	err := c.control.Client(id, a.Client)
	if err != nil && byToken {
		*a = sema.Attempt{}
		return nil
	}
	return err
}

// cancelsAttempt reports whether a release names an attempt and no token. The state machine has to
// remember the client for that.
func cancelsAttempt(token uint64, a *sema.Attempt) bool { return token == 0 && a.Seq != 0 }

// countClientOf is countClient for a call that did not come in an exchange, with the request m. An
// attempt that is malformed is refused later, with all other faults of the request.
func (c *caller) countClientOf(method string, m any) error {
	with, ok := m.(interface{ GetAttempt() *semav1.Attempt })
	if !ok {
		return nil
	}
	given, err := wire.AttemptFromWire(with.GetAttempt())
	if err != nil {
		return nil
	}
	release, isRelease := m.(*semav1.ReleaseRequest)
	a, undo := given, isRelease && cancelsAttempt(release.GetToken(), &given)
	err = c.countClient(c.allowedAs.id, &a, neverRefused[method] && !undo)
	if a != given {
		with.GetAttempt().Reset()
	}
	return err
}
