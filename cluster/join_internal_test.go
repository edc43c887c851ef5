package cluster

import (
	"errors"
	"testing"
)

func TestShortReasonStripsGRPCPrefixes(t *testing.T) {
	for text, want := range map[string]string{
		`a: rpc error: code = Unavailable desc = connection error: desc = "transport: Error while dialing: dial tcp h:1: refused"; b`: "a: dial tcp h:1: refused; b",
		"a: rpc error: code = Unavailable desc = closed": "a: closed",
		"another cluster": "another cluster",
	} {
		if got := shortReason(errors.New(text)); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
