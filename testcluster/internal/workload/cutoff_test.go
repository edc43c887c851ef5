package workload

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/testkit/oracle"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/transport"
)

// If the response is lost and the retry finds the lock gone, the client returns a result without an owner.
// The checks must not take that for another lock with the same token.
func TestTakingAwayWithLostResponseIsNoViolation(t *testing.T) {
	for name, takeAway := range map[string]func(*Worker, string){"revoke": (*Worker).revoke, "force": (*Worker).force} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				node := new(fakenode.Node)
				rec := oracle.NewRecorder()
				local := transport.NewLocal(transport.ServerConfig{NodeID: "fake", Backend: node})
				defer local.Stop()
				c := client.NewLocal(local, nil)
				defer c.Close()
				call := rec.Begin(oracle.Op{Client: "holder", Kind: oracle.Acquire, Name: "a", Owner: "holder-1", Timeout: time.Minute})
				info, err := c.Acquire(t.Context(), "a", "holder-1", time.Minute)
				RecordResult(call, info, err)

				release := rec.Begin(oracle.Op{Client: "holder", Kind: oracle.Release, Name: "a", Token: info.Token})
				node.Intercept(func(_ context.Context, req any, apply func() error) error {
					switch req.(type) {
					case wire.RevokeRequest, wire.ForceReleaseRequest:
						node.Intercept(nil)
						err := apply()
						node.End("a")
						return errors.Join(err, fakenode.ErrLost)
					}
					return apply()
				})
				takeAway(NewWorker(Config{Timeout: time.Minute}, "admin", c, rec, 1, t.Context()), "a")
				RecordResult(release, node.Holder("a"), nil)

				h := rec.History()
				if last := h.Ops[len(h.Ops)-1]; last.Token != info.Token || last.Outcome != oracle.OK {
					t.Fatalf("the last call is %v", last)
				}
				if report := oracle.Check(h, nil, oracle.Limits{}); !report.OK() {
					t.Error(report)
				}
			})
		})
	}
}
