// Package member identifies the members of a cluster by ID, address and disk incarnation.
package member

import (
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"strings"

	"github.com/hashicorp/raft"
)

// An Incarnation identifies a node's disk. A node that loses its disk gets a new incarnation. The zero
// value means that the disk was claimed by a version without incarnations.
//
// In the Raft configuration, an initial member's name is its ID, and a joined node's name also includes
// its incarnation. A joined node that loses its disk therefore becomes a different member, which cannot
// vote until the cluster has added it. This ensures that no member votes twice in a term.
type Incarnation [16]byte

// NewIncarnation returns a random incarnation.
func NewIncarnation() (i Incarnation) {
	_, _ = rand.Read(i[:]) // never fails
	return i
}

// ParseIncarnation is the inverse of [Incarnation.String].
func ParseIncarnation(s string) (i Incarnation, err error) {
	b, err := hex.DecodeString(s)
	copy(i[:], b)
	malformed := len(b) != 0 && (len(b) != len(i) || i == Incarnation{})
	if err != nil || malformed {
		return Incarnation{}, fmt.Errorf("invalid incarnation %q: want %d hexadecimal digits, not all zero", s, 2*len(i))
	}
	return i, nil
}

// String returns the incarnation in hexadecimal.
func (i Incarnation) String() string { return hex.EncodeToString(i[:]) }

// MarshalText implements [encoding.TextMarshaler].
func (i Incarnation) MarshalText() ([]byte, error) { return []byte(i.String()), nil }

// UnmarshalText implements [encoding.TextUnmarshaler].
func (i *Incarnation) UnmarshalText(text []byte) (err error) {
	*i, err = ParseIncarnation(string(text))
	return err
}

// ServerID returns the name in the Raft configuration of a node that joined with this disk.
func (i Incarnation) ServerID(nodeID string) raft.ServerID {
	return raft.ServerID(nodeID + "@" + i.String())
}

// NodeID extracts a node's ID from its name in the Raft configuration.
func NodeID(server raft.ServerID) string {
	id, _, _ := strings.Cut(string(server), "@")
	return id
}
