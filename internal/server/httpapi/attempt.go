package httpapi

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"strconv"

	"github.com/semanode/sema"
)

// validateAttempt checks a caller's idempotency key. It rejects the empty string, which comes from an unset shell
// variable, because different callers would share it.
func validateAttempt(text string) error {
	if text == "" {
		return &sema.InvalidError{Field: "attempt", Limit: "a unique UTF-8 string, such as a random one, or omit the field"}
	}
	return validateLength("attempt", text)
}

// namedAttempt derives an attempt from an idempotency key. Every node must derive the same one, so this
// function is part of the protocol. The caller, owner and lock name are included. Otherwise two
// machines whose cron jobs both use the key "nightly" would both be granted the lock.
func namedAttempt(caller, owner, name, text string) sema.Attempt {
	return sema.Attempt{Client: clientOf("sema attempt", caller, owner, name, text), Seq: 1, LowestOpen: 1}
}

// numberedClient derives the client ID of a caller that numbers its attempts.
func numberedClient(caller, client string) sema.ClientID {
	return clientOf("sema client", caller, client)
}

// clientOf derives a client ID from a list of strings.
func clientOf(parts ...string) (id sema.ClientID) {
	hash := sha256.New()
	for _, part := range parts {
		var length [8]byte // length prefixes keep the encoding unambiguous
		binary.BigEndian.PutUint64(length[:], uint64(len(part)))
		hash.Write(length[:])
		hash.Write([]byte(part))
	}
	copy(id[:], hash.Sum(nil))
	return id
}

// clientAttempt is an attempt from a caller that numbers its own attempts, as gRPC clients do. The
// cluster counts all of them as one client, whereas each text key counts as a separate one.
type clientAttempt struct {
	caller     string
	client     string // a random string chosen by the caller
	attempt    *string
	lowestOpen uint64
}

func (c clientAttempt) given() bool { return c.client != "" || c.lowestOpen != 0 }

func (c clientAttempt) toTransport() (a sema.Attempt, err error) {
	if c.client == "" {
		return a, &sema.InvalidError{Field: "client", Limit: "a unique, random UTF-8 string"}
	}
	if err := validateLength("client", c.client); err != nil {
		return a, err
	}
	text := ""
	if c.attempt != nil {
		text = *c.attempt
	}
	number, err := strconv.ParseUint(text, 10, 64)
	switch {
	case err != nil || number == 0:
		return a, &sema.InvalidError{Field: "attempt", Value: shortened(text), Limit: `a quoted number starting at "1" when "client" is set`}
	case c.lowestOpen == 0 || c.lowestOpen > number || number-c.lowestOpen >= sema.MaxOpenAttempts:
		return a, &sema.InvalidError{Field: "lowestOpen", Value: strconv.FormatUint(c.lowestOpen, 10),
			Limit: fmt.Sprintf("the lowest attempt that still awaits a response: this one or one of the previous %d",
				sema.MaxOpenAttempts-1)}
	}
	return sema.Attempt{Client: numberedClient(c.caller, c.client), Seq: number, LowestOpen: c.lowestOpen}, nil
}
