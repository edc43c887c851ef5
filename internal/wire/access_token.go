package wire

import (
	"cmp"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/lib/text/secret"
)

// CheckNoAccessToken returns an error if the call would store an access token in a new lock, where every reader could
// see it. It is not part of a request's validation, because a waiter that an earlier release has queued must be able
// to resume.
//
// The owner in a Swap is not checked. It is the value of a Redis key, which the application may choose freely.
func (c *Call) CheckNoAccessToken() error {
	switch c.Method {
	case MethodAcquire, MethodWait:
		if err := cmp.Or(rejectAccessToken("name", c.Name), rejectAccessToken("owner", c.Owner)); err != nil || c.Terms == nil {
			return err
		}
		for part := range c.Terms.Also.All() {
			if err := rejectAccessToken("also", part.Name); err != nil {
				return err
			}
		}
	case MethodSwap:
		for _, step := range c.SwapRequest().Steps {
			createsLock := step.Action == SwapGrant && step.Token == 0
			if err := rejectAccessToken("name", step.Name); err != nil && createsLock {
				return err
			}
		}
	}
	return nil
}

// rejectAccessToken returns an error if value contains an access token. The error omits value.
func rejectAccessToken(field, value string) error {
	if !secret.ContainsToken(value) {
		return nil
	}
	return &sema.InvalidError{Field: field, Value: secret.Hidden,
		Limit: "a value without an access token, because other clients can read it"}
}
