package transport

import (
	"context"
	"encoding/binary"

	"google.golang.org/grpc/metadata"

	"github.com/semanode/sema"
	"github.com/semanode/sema/access"
	"github.com/semanode/sema/transport/semav1"
)

// Account identifies the quota that a lock or waiter counts toward, and its limits. The limits come
// from the access rules of the node that the client called, at the time of the call. Zero means no
// limit.
type Account struct {
	Identity string // 1 to [access.MaxIdentityBytes]
	Holds    uint32 // the identity's locks and waiters combined
	Tickets  uint32 // the identity's waiters
	AllHolds uint32 // all locks in the cluster
	AllNames uint32 // all held names in the cluster
}

func newAccount(id *access.Identity) *Account {
	return &Account{Identity: id.Name(), Holds: id.Limits().Holds, Tickets: id.Limits().Tickets,
		AllHolds: id.Cluster().Holds, AllNames: id.Cluster().Names}
}

// accountMetadata is the key of the metadata that takes the account of a call to the leader: four
// numbers of four bytes, little endian, and the identity. It counts only at the port between nodes,
// as a client could claim to be anybody.
const accountMetadata = "sema-account-bin"

func (a *Account) encode() string {
	b := make([]byte, 0, 16+len(a.Identity))
	for _, limit := range []uint32{a.Holds, a.Tickets, a.AllHolds, a.AllNames} {
		b = binary.LittleEndian.AppendUint32(b, limit)
	}
	return string(append(b, a.Identity...))
}

// decodeAccount returns nil if value is not an account.
func decodeAccount(value string) *Account {
	if len(value) <= 16 || !access.ValidName(value[16:]) {
		return nil
	}
	limit := func(i int) uint32 { return binary.LittleEndian.Uint32([]byte(value[4*i : 4*i+4])) }
	return &Account{Identity: value[16:], Holds: limit(0), Tickets: limit(1), AllHolds: limit(2), AllNames: limit(3)}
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
	if values := metadata.ValueFromIncomingContext(ctx, accountMetadata); len(values) == 1 {
		return decodeAccount(values[0])
	}
	return nil
}

// forwardAccount returns out, which is the context of a call that is passed on, with the account of
// ctx.
func (h *handler) forwardAccount(out, ctx context.Context) context.Context {
	if a := h.account(ctx); a != nil {
		return metadata.AppendToOutgoingContext(out, accountMetadata, a.encode())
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
	given, err := attemptFromWire(with.GetAttempt())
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
