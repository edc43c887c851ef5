package transport_test

import (
	"bytes"
	"context"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/server/dispatch"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
	"github.com/semanode/sema/transport"
)

// A caller that may acquire a name but not read it learns that the lock is held and when it expires,
// but not its owner or token. This applies to every kind of call, including forwarded ones.
func TestHolderIsRedactedWithoutReadPermission(t *testing.T) {
	testutil.Slow(t)
	virtual(t, func(t *testing.T) {
		clients := byte(0)
		const name = "shipping/1"
		minute := durationpb.New(time.Minute)
		wait := func() *semav1.WaitRequest { // a new client for each call
			clients++
			return &semav1.WaitRequest{Name: name, Owner: "o", Timeout: minute, Attempt: &semav1.Attempt{Client: bytes.Repeat([]byte{clients}, 16), Seq: 1}}
		}
		calls := map[string]func(context.Context, semav1.SemaClient) *semav1.Info{
			"acquire": func(ctx context.Context, c semav1.SemaClient) *semav1.Info {
				resp, err := c.Acquire(ctx, &semav1.AcquireRequest{Name: name, Owner: "o", Timeout: minute})
				if err != nil {
					t.Fatal(err)
				}
				return resp.GetInfo()
			},
			"wait": func(ctx context.Context, c semav1.SemaClient) (holder *semav1.Info) {
				ctx, cancel := context.WithCancel(ctx)
				defer cancel()
				_, err := wire.ReceiveWait(c, ctx, wait(), func(m *semav1.WaitResponse) error {
					holder = m.GetHolder()
					return context.Canceled
				})
				if holder == nil {
					t.Fatal(err)
				}
				return holder
			},
			"multiplexed acquire": func(ctx context.Context, c semav1.SemaClient) *semav1.Info {
				k := openTestExchange(t, ctx, c)
				k.send(&semav1.Call{Id: 1, Request: &semav1.Call_Acquire{Acquire: &semav1.AcquireRequest{Name: name, Owner: "o", Timeout: minute}}})
				return k.response(1).GetAcquire().GetInfo()
			},
			"multiplexed wait": func(ctx context.Context, c semav1.SemaClient) *semav1.Info {
				ctx, cancel := context.WithCancel(ctx)
				defer cancel()
				k := openTestExchange(t, ctx, c)
				k.send(&semav1.Call{Id: 1, Request: &semav1.Call_Wait{Wait: wait()}})
				return k.response(1).GetWait().GetHolder()
			},
		}
		withoutRead := strings.Replace(rules, `names: ["shipping/", "public"], rights: [read, acquire]`, `names: ["shipping/"], rights: [acquire]`, 1)
		for _, servedBy := range []string{"this node", "the leader"} {
			g := serveSecured(t, true, func(c *transport.ServerConfig) {
				c.Peers = newPeers(t)
				c.Backend = sharedLockNode{c.Backend.(*fakenode.Node)}
			})
			node := &g.Node
			if servedBy == "the leader" {
				node = &fakenode.Node{}
				leaderInfo := serveLeader(t, sharedLockNode{node})
				g.Intercept(func(context.Context, any, func() error) error { return &sema.NotLeaderError{Leader: leaderInfo} })
			}
			held, err := node.Acquire(t.Context(), wire.AcquireRequest{Name: name, Owner: "the holder", Timeout: time.Minute})
			if err != nil {
				t.Fatal(err)
			}
			for _, reads := range []bool{true, false} {
				wantOwner := "the holder"
				wantToken := held.Token
				if !reads {
					g.reload(withoutRead)
					wantOwner = dispatch.SomebodyElse
					wantToken = 0
				}
				for kind, call := range calls {
					info := call(testContext(t), g.client(shipping))
					if info.GetOwner() != wantOwner || info.GetToken() != wantToken {
						t.Errorf("%s, served by %s, read permission %v: held by %q with token %d", kind, servedBy, reads, info.GetOwner(), info.GetToken())
					}
					if fence := info.GetSharing().GetFence(); (fence != "") != reads {
						t.Errorf("%s, served by %s, read permission %v: got fence %q", kind, servedBy, reads, fence)
					}
					if info.GetStatus() != semav1.Status_OWNED_BY_SOMEONE_ELSE || info.GetExpiresAt() == nil || info.GetCreatedAt() == nil {
						t.Errorf("%s, served by %s: got %v, want a status and times", kind, servedBy, info)
					}
				}
			}
		}
	})
}

// sharedLockNode reports every lock as one of several holders, so that it has a fence.
type sharedLockNode struct{ *fakenode.Node }

func withFence(info sema.Info) sema.Info {
	info.SetPermitUsage(2, 2)
	info.SetSharing(sema.Sharing{Terms: sema.Terms{Permits: 2}, Holders: 2, Fence: "42,31"})
	return info
}

func (n sharedLockNode) Acquire(ctx context.Context, req wire.AcquireRequest) (sema.Info, error) {
	info, err := n.Node.Acquire(ctx, req)
	return withFence(info), err
}

func (n sharedLockNode) Wait(ctx context.Context, req wire.AcquireRequest, onPosition func(sema.Place)) (sema.Info, error) {
	info, err := n.Node.Wait(ctx, req, func(p sema.Place) { p.Holder = withFence(p.Holder); onPosition(p) })
	return withFence(info), err
}

// The audit log names the owner of a force-released lock. The response names it only if the caller has
// the read permission.
func TestForceReleaseRedactsOwnerWithoutReadPermission(t *testing.T) {
	testutil.Slow(t)
	virtual(t, func(t *testing.T) {
		for rights, want := range map[string]string{"[read, force]": "the holder", "[force]": dispatch.SomebodyElse} {
			g := serveSecured(t, true, nil)
			g.reload(strings.Replace(rules, "[read, force]", rights, 1))
			held, err := g.Acquire(t.Context(), wire.AcquireRequest{Name: "x", Owner: "the holder", Timeout: time.Minute})
			if err != nil {
				t.Fatal(err)
			}
			resp, err := g.client(operator).ForceRelease(testContext(t), &semav1.ForceReleaseRequest{Name: "x", Token: held.Token})
			if err != nil || resp.GetInfo().GetOwner() != want || resp.GetInfo().GetToken() != held.Token {
				t.Errorf("with %s: %v, %v; want owner %q", rights, resp, err, want)
			}
			if !strings.Contains(g.log.String(), `owner="the holder"`) {
				t.Errorf("with %s: the audit log does not name the owner", rights)
			}
		}
	})
}
