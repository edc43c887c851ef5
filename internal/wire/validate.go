package wire

import (
	"errors"
	"net"
	"strconv"
	"unicode/utf8"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/semanode/sema"
)

func invalidInt(field string, value int, limit string) error {
	return &sema.InvalidError{Field: field, Value: strconv.Itoa(value), Limit: limit}
}

// ValidateWithin checks a list of prefixes by the rules of [sema.ListRequest].Within.
func ValidateWithin(within []string) error { return sema.ListRequest{Within: within}.Validate() }

// validatePrefix checks a field that is either empty or a valid name, such as a prefix or page token.
func validatePrefix(field, value string) error {
	if value == "" {
		return nil
	}
	err := sema.ValidateName(value)
	if err == nil { // errors.As would allocate
		return nil
	}
	invalid, ok := errors.AsType[*sema.InvalidError](err)
	if !ok {
		return err
	}
	renamed := *invalid
	renamed.Field = field
	return &renamed
}

// ValidateAttempt checks that an attempt is absent or has a client, and that Seq is close to LowestOpen.
func ValidateAttempt(a sema.Attempt) error {
	switch {
	case a.Client.IsZero() && (a.Seq != 0 || a.LowestOpen != 0):
		return &sema.InvalidError{Field: "attempt.client", Value: "", Limit: "16 bytes, not all zero, when seq or lowest_open is set"}
	case a.Seq != 0 && a.LowestOpen > a.Seq,
		a.Seq != 0 && a.Seq-a.LowestOpen >= sema.MaxOpenAttempts:
		return &sema.InvalidError{Field: "attempt.lowest_open", Value: strconv.FormatUint(a.LowestOpen, 10),
			Limit: "at most seq and at least seq - 1023"}
	}
	return nil
}

// CheckEncodable returns an error for a call that protobuf cannot encode, or that could make its message too large and
// so fail all other calls in that message.
func CheckEncodable(c *Call) error {
	acquires := c.Method == MethodAcquire || c.Method == MethodWait
	switch {
	case c.Method < MethodAcquire || c.Method > MethodSwap:
		return status.Errorf(codes.Unimplemented, "unknown method number %d", c.Method)
	case c.Method == MethodSwap:
		return c.SwapRequest().Validate()
	case len(c.Name) > sema.MaxNameBytes || !utf8.ValidString(c.Name),
		acquires && (len(c.Owner) > sema.MaxOwnerBytes || !utf8.ValidString(c.Owner)):
		if acquires {
			return sema.Validate(c.Name, c.Owner, c.Timeout)
		}
		return sema.ValidateName(c.Name)
	case acquires && c.Terms != nil && c.Terms.Also != (sema.Parts{}):
		return c.Terms.ValidateFor(c.Name)
	}
	return nil
}

// ValidAddr reports whether addr is a valid host and port to connect to.
func ValidAddr(addr string) bool {
	host, port, err := net.SplitHostPort(addr)
	if err != nil || host == "" {
		return false
	}
	n, err := strconv.ParseUint(port, 10, 16)
	return err == nil && n != 0
}
