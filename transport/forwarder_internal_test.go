package transport

import (
	"testing"

	"google.golang.org/grpc/metadata"
)

func TestForwarderIsAcceptedOnlyFromNodes(t *testing.T) {
	ctx := metadata.NewIncomingContext(t.Context(), metadata.Pairs(ForwardedKey, "n2"))
	if got := (&handler{fromNodes: true}).forwarder(ctx); got != "n2" {
		t.Errorf("on the Raft port: got %q, want n2", got)
	}
	if got := (&handler{fromClients: true}).forwarder(ctx); got != "" {
		t.Errorf("on the client port: got %q, want none", got)
	}
}
