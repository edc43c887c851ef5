package wire

import (
	"testing"

	"github.com/semanode/sema/transport/semav1"
)

func TestProtocolOfJoinRequest(t *testing.T) {
	for name, tc := range map[string]struct {
		request   *semav1.JoinRequest
		want      Protocol
		supported bool
	}{
		"this build": {JoinToWire(JoinRequest{Protocol: CurrentProtocol}), CurrentProtocol, true},
		"later":      {&semav1.JoinRequest{Protocol: 9}, 9, true},
		"abcf784b":   {&semav1.JoinRequest{SupportsClockTokens: true}, OldestProtocol, true},
		"too old":    {&semav1.JoinRequest{}, 0, false},
		"forwarded":  {JoinToWire(JoinRequest{}), 0, false},
	} {
		got, err := JoinFromWire(tc.request)
		if err != nil || got.Protocol != tc.want || got.Protocol.Supported() != tc.supported {
			t.Errorf("%s: got %d, %v; want %d, which is supported: %v", name, got.Protocol, err, tc.want, tc.supported)
		}
	}
}

// A leader of abcf784b rejects a node without this field if the cluster has clock tokens.
func TestJoinRequestStatesSupportForClockTokens(t *testing.T) {
	if !JoinToWire(JoinRequest{Protocol: CurrentProtocol}).GetSupportsClockTokens() {
		t.Error("the request lacks supports_clock_tokens")
	}
}
