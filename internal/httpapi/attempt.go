package httpapi

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/semanode/sema"
)

// validateAttempt checks the text that a caller made up for an attempt. An empty one comes from a shell whose variable
// is not set: different callers would have the same. So would those whose texts the JSON decoder has replaced.
func validateAttempt(text string) error {
	if text != "" && !strings.ContainsRune(text, utf8.RuneError) {
		return nil
	}
	return &sema.InvalidError{Field: "attempt", Value: text, Limit: "a unique UTF-8 string, such as a random one, or omit the field"}
}

// namedAttempt returns the attempt that belongs to a text. It must be the same at every node, so it is part of the
// protocol. Whoever uses another name, or says to be another owner, has another attempt, even with the same text:
// otherwise two machines whose cron job is always called "nightly" would both be told that they hold.
func namedAttempt(caller, owner, name, text string) sema.Attempt {
	return sema.Attempt{Client: clientOf("sema attempt", caller, owner, name, text), Seq: 1, LowestOpen: 1}
}

// clientOf returns the client whom some texts stand for.
func clientOf(parts ...string) (id sema.ClientID) {
	hash := sha256.New()
	for _, part := range parts {
		var length [8]byte // so that no two lists of parts give the same bytes
		binary.BigEndian.PutUint64(length[:], uint64(len(part)))
		hash.Write(length[:])
		hash.Write([]byte(part))
	}
	copy(id[:], hash.Sum(nil))
	return id
}

// clientAttempt is an attempt of a client that numbers them itself, as those over gRPC do. To the cluster all of them
// are one client, and not one each.
type clientAttempt struct {
	caller     string
	client     string // a text that the client made up
	attempt    *string
	lowestOpen uint64
}

func (c clientAttempt) given() bool { return c.client != "" || c.lowestOpen != 0 }

func (c clientAttempt) toTransport() (a sema.Attempt, err error) {
	if c.client == "" || strings.ContainsRune(c.client, utf8.RuneError) {
		return a, &sema.InvalidError{Field: "client", Value: c.client, Limit: "a unique, random UTF-8 string"}
	}
	text := ""
	if c.attempt != nil {
		text = *c.attempt
	}
	number, err := strconv.ParseUint(text, 10, 64)
	switch {
	case err != nil || number == 0:
		return a, &sema.InvalidError{Field: "attempt", Value: text, Limit: `a quoted number starting at "1" when "client" is set`}
	case c.lowestOpen == 0 || c.lowestOpen > number || number-c.lowestOpen >= sema.MaxOpenAttempts:
		return a, &sema.InvalidError{Field: "lowestOpen", Value: strconv.FormatUint(c.lowestOpen, 10),
			Limit: fmt.Sprintf("the lowest attempt that still awaits a response: this one or one of the previous %d", sema.MaxOpenAttempts-1)}
	}
	return sema.Attempt{Client: clientOf("sema client", c.caller, c.client), Seq: number, LowestOpen: c.lowestOpen}, nil
}
