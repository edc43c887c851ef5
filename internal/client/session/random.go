package session

import (
	"crypto/rand"
	"encoding/binary"
	"time"

	"github.com/semanode/sema"
)

// maxSkip is the exclusive upper bound of randomSkip.
const maxSkip = 1 << 30

// NewClientID returns a random 16-byte client ID.
func NewClientID() (id sema.ClientID) {
	binary.LittleEndian.PutUint64(id[:8], freshRandom())
	binary.LittleEndian.PutUint64(id[8:], freshRandom())
	return id
}

// randomSkip returns how many sequence numbers to leave unused.
func randomSkip() uint64 { return freshRandom() % maxSkip }

// freshRandom returns a number that differs between restored copies of the process. A buffer or a generator in the
// process would be copied with it. The clock separates copies whose kernel was not reseeded.
func freshRandom() uint64 {
	var random [8]byte
	_, _ = rand.Read(random[:]) // never returns an error; it crashes the process instead
	return binary.LittleEndian.Uint64(random[:]) ^ uint64(time.Now().UnixNano())
}
