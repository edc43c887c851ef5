package cluster_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/server/access"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
)

// revoke revokes a lock through a node's client port, without retries.
func revoke(h *harness, node *cluster.Node, as access.Token, name string, token uint64, grace time.Duration) (sema.Info, error) {
	ctx := metadata.AppendToOutgoingContext(testContext(h.t), "authorization", "Bearer "+string(as))
	m, err := semav1.NewRevokerClient(h.dialGRPC(node)).Revoke(ctx,
		&semav1.RevokeRequest{Name: name, Token: token, Grace: durationpb.New(grace)})
	return wire.InfoFromWire(m.GetInfo()), wire.ErrorFromStatus(err)
}

// The permission on one name revokes a whole multi-lock. The follower forwards the request and audits it.
func TestRevokeIsAuthorizedForwardedAndAudited(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		file := writeAccessFile(t, `{identities: [{name: worker, tokens: ["`+worker.Hash().String()+`"]}],
 rules: [{who: [worker], names: [""], rights: [read, acquire]}, {who: [worker], names: ["b"], rights: [force]}]}`)
		s := startWithMetrics(t, 3, func(c *cluster.Config) { c.AccessFile = file })
		follower := s.follower()
		svc := s.clientAs(worker).WithTerms(also("b"))
		held := mustHold(t, svc, "a", time.Hour)
		for _, tc := range []struct {
			name  string
			token uint64
			grace time.Duration
			want  error
		}{
			{"a", held.Token, 0, sema.ErrDenied},
			{"b", 0, 0, sema.ErrInvalid},
			{"b", held.Token, -1, sema.ErrInvalid},
			{"b", held.Token + 1, 0, sema.ErrNotHeld},
			{"b2", held.Token, 0, sema.ErrNotFound},
		} {
			if _, err := revoke(s.harness, follower, worker, tc.name, tc.token, tc.grace); !errors.Is(err, tc.want) {
				t.Errorf("%+v: got %v", tc, err)
			}
		}
		info, err := revoke(s.harness, follower, worker, "b", held.Token, time.Minute)
		if c := info.Cutoff(); err != nil || c.Reason != sema.Revoked || c.In != time.Minute {
			t.Fatalf("got %+v, %v, want a revocation in a minute", c, err)
		}
		if info, err := svc.Touch(t.Context(), "a"); err != nil || info.Cutoff().Reason != sema.Revoked {
			t.Errorf("renewal during the grace period: got %+v, %v", info.Cutoff(), err)
		}
		audited := false
		for line := range strings.Lines(s.logs.String()) {
			if strings.Contains(line, "lock revoked") && strings.Contains(line, "=worker") && strings.Contains(line, "grace=1m0s") {
				audited = true
			}
		}
		if !audited {
			t.Error("the audit log has no entry with the identity and the grace period")
		}
		s.wantSum(1, "sema_revocations_total")
	})
}

// A waiter is granted a cut-off lock when the lease of the last renewal ends, and no earlier.
func TestCutOffLockIsReclaimedAtItsDeadline(t *testing.T) {
	for _, reason := range []sema.CutoffReason{sema.MaxHoldTime, sema.Revoked} {
		runSimulated(t, reason.String(), func(t *testing.T) {
			const ttl, renewable = 10 * time.Second, 2 * time.Second
			s := startWithMetrics(t, 1, nil)
			backend := s.leader().Backend()
			c := s.client()
			var terms sema.Terms
			if reason == sema.MaxHoldTime {
				terms.AtMost = renewable
			}
			held := mustHold(t, c.WithTerms(terms), "a", ttl)
			if reason == sema.Revoked {
				req := wire.RevokeRequest{Name: "a", Token: held.Token, Grace: renewable}
				if _, err := backend.Revoke(t.Context(), req); err != nil {
					t.Fatal(err)
				}
			}
			next := beginWait(t, c.Fork(), "a", time.Minute)
			renew := func() wire.TouchOutcome {
				holds := []wire.HoldID{{Name: "a", Token: held.Token}}
				outcomes, err := backend.TouchAll(t.Context(), wire.TouchAllRequest{Holds: holds})
				if err != nil {
					t.Fatal(err)
				}
				return outcomes[0]
			}
			time.Sleep(renewable / 2)
			renewed := time.Now()
			if o := renew(); o.Err != nil || o.Cutoff != reason {
				t.Errorf("before the cutoff: got %+v", o)
			}
			time.Sleep(renewable)
			_, err := c.TouchToken(t.Context(), "a", held.Token)
			for _, err := range []error{err, renew().Err} {
				if cutoff, ok := errors.AsType[*sema.CutoffError](err); !ok || cutoff.Reason != reason {
					t.Errorf("after the cutoff: got %v, want a CutoffError", err)
				}
			}
			next.granted(t)
			if after := time.Since(renewed); after < ttl || after > ttl+time.Second {
				t.Errorf("granted %v after the last renewal, want %v", after, ttl)
			}
			s.wantSum(1, "sema_holds_ended_total", "how="+reason.String())
		})
	}
}
