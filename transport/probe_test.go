package transport_test

import (
	"testing"

	"github.com/semanode/sema/internal/wire/semav1"
	"github.com/semanode/sema/transport"
)

func TestProbesDoNotCountTowardRate(t *testing.T) {
	virtual(t, func(t *testing.T) {
		g := serveSecured(t, false, func(cfg *transport.ServerConfig) { cfg.InsecureTokens = true })
		client := g.client(limited)
		stream, err := client.Exchange(testContext(t))
		if err != nil {
			t.Fatal(err)
		}
		for range 20 { // four times the burst
			if err := stream.Send(&semav1.ExchangeRequest{Calls: []*semav1.Call{{}}}); err != nil {
				t.Fatal(err)
			}
			resp, err := stream.Recv()
			if err != nil || len(resp.GetAnswers()) != 1 {
				t.Fatalf("got %v, %v for a probe, want one response", resp, err)
			}
		}
		if err := namedCalls["Status"](testContext(t), client, ""); err != nil {
			t.Errorf("the probes have used up the rate: %v", err)
		}
	})
}
