// Package member identifies the members of a cluster by ID, address and disk incarnation.
package member

import (
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"strings"

	"github.com/hashicorp/raft"
)

// Incarnation identifies a disk of a node. A node that has lost its disk gets a new one with the next. The zero value
// means that the disk was claimed by a version without incarnations.
//
// In raft's configuration, the name of a founding member is its id. The name of a node that has joined also contains
// its incarnation. So if such a node loses its disk, it becomes another member, which has no vote until the cluster
// has taken it in. Therefore no member can vote twice in a term.
type Incarnation [16]byte

// NewIncarnation returns a random incarnation.
func NewIncarnation() (i Incarnation) {
	_, _ = rand.Read(i[:]) // never fails
	return i
}

// ParseIncarnation is the inverse of [Incarnation.String].
func ParseIncarnation(s string) (i Incarnation, err error) {
	b, err := hex.DecodeString(s)
	if copy(i[:], b); err != nil || len(b) != 0 && (len(b) != len(i) || i == Incarnation{}) {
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

// ServerID returns the name in raft's configuration of a node that has joined with this disk.
func (i Incarnation) ServerID(nodeID string) raft.ServerID {
	return raft.ServerID(nodeID + "@" + i.String())
}

// NodeID returns the id of a node from its name in raft's configuration.
func NodeID(server raft.ServerID) string {
	id, _, _ := strings.Cut(string(server), "@")
	return id
}
