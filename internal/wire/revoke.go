package wire

import (
	"errors"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/wire/semav1"
)

// RevokeRequest asks the holder of the lock with the given token to stop, and ends its renewals.
type RevokeRequest struct {
	Name  string // any name of the lock
	Token uint64
	Grace time.Duration // how long the holder may continue to renew while it stops its work
}

// Validate checks the request and returns all errors, joined.
func (r RevokeRequest) Validate() error {
	var token error
	if r.Token == 0 {
		token = &sema.InvalidError{Field: "token", Value: "0", Limit: "the fencing token of the lock to revoke, as returned by get"}
	}
	return errors.Join(sema.ValidateName(r.Name), token, sema.ValidateGrace(r.Grace))
}

// RevokeToWire converts a request to its protobuf message.
func RevokeToWire(r RevokeRequest) *semav1.RevokeRequest {
	return &semav1.RevokeRequest{Name: r.Name, Token: r.Token, Grace: optionalDuration(r.Grace)}
}
