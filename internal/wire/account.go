package wire

import (
	"encoding/binary"

	"github.com/semanode/sema/internal/wire/identity"
)

// Account identifies the quota that a lock or waiter counts toward, and its limits. The limits come
// from the access rules of the node that the client called, at the time of the call. Zero means no
// limit.
type Account struct {
	Identity string // 1 to [identity.MaxNameBytes]
	Holds    uint32 // the identity's locks and waiters combined
	Tickets  uint32 // the identity's waiters
	AllHolds uint32 // all locks in the cluster
	AllNames uint32 // all held names in the cluster
}

// AccountKey is the metadata key that carries the account of a forwarded call to the leader. Its value
// is the four limits as little-endian uint32s, followed by the identity. Only the Raft port trusts it,
// because a client could claim any account.
const AccountKey = "sema-account-bin"

// EncodeAccount returns the value of [AccountKey] for an account.
func EncodeAccount(a *Account) string {
	b := make([]byte, 0, 16+len(a.Identity))
	for _, limit := range []uint32{a.Holds, a.Tickets, a.AllHolds, a.AllNames} {
		b = binary.LittleEndian.AppendUint32(b, limit)
	}
	return string(append(b, a.Identity...))
}

// DecodeAccount returns nil if value is not an account.
func DecodeAccount(value string) *Account {
	if len(value) <= 16 || !identity.ValidName(value[16:]) {
		return nil
	}
	limit := func(i int) uint32 { return binary.LittleEndian.Uint32([]byte(value[4*i : 4*i+4])) }
	return &Account{Identity: value[16:], Holds: limit(0), Tickets: limit(1), AllHolds: limit(2), AllNames: limit(3)}
}
