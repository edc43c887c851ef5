package transport_test

import (
	"bytes"
	"context"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/fakenode"
	"github.com/semanode/sema/transport"
	"github.com/semanode/sema/transport/semav1"
)

// A caller that may acquire a name but not read it learns that the lock is held and when it expires,
// but not its owner or token. This applies to every kind of call, including forwarded ones.
func TestHolderIsForReaders(t *testing.T) {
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
			_, err := transport.ReceiveWait(c, ctx, wait(), func(m *semav1.WaitResponse) error {
				holder = m.GetHolder()
				return context.Canceled
			})
			if holder == nil {
				t.Fatal(err)
			}
			return holder
		},
		"acquire in an exchange": func(ctx context.Context, c semav1.SemaClient) *semav1.Info {
			k := openTestExchange(t, ctx, c)
			k.ask(&semav1.Call{Id: 1, Request: &semav1.Call_Acquire{Acquire: &semav1.AcquireRequest{Name: name, Owner: "o", Timeout: minute}}})
			return k.answer(1).GetAcquire().GetInfo()
		},
		"wait in an exchange": func(ctx context.Context, c semav1.SemaClient) *semav1.Info {
			ctx, cancel := context.WithCancel(ctx)
			defer cancel()
			k := openTestExchange(t, ctx, c)
			k.ask(&semav1.Call{Id: 1, Request: &semav1.Call_Wait{Wait: wait()}})
			return k.answer(1).GetWait().GetHolder()
		},
	}
	blind := strings.Replace(rules, `names: ["shipping/", "public"], rights: [read, acquire]`, `names: ["shipping/"], rights: [acquire]`, 1)
	for _, decidedBy := range []string{"this node", "the leader"} {
		g := guard(t, true, func(c *transport.ServerConfig) {
			c.Peers, c.Backend = passing(t), besideOthers{c.Backend.(*fakenode.Node)}
		})
		node := &g.Node
		if decidedBy == "the leader" {
			node = &fakenode.Node{}
			led := serveLeader(t, besideOthers{node})
			g.Intercept(func(context.Context, any, func() error) error { return &sema.NotLeaderError{Leader: led} })
		}
		held, err := node.Acquire(t.Context(), transport.AcquireRequest{Name: name, Owner: "the holder", Timeout: time.Minute})
		if err != nil {
			t.Fatal(err)
		}
		for _, reads := range []bool{true, false} {
			wantOwner, wantToken := "the holder", held.Token
			if !reads {
				g.reload(blind)
				wantOwner, wantToken = transport.SomebodyElse, 0
			}
			for way, call := range calls {
				info := call(within(t, patience), g.client(shipping))
				if info.GetOwner() != wantOwner || info.GetToken() != wantToken {
					t.Errorf("%s, decided by %s, with the right to read %v: held by %q with token %d", way, decidedBy, reads, info.GetOwner(), info.GetToken())
				}
				if fence := info.GetSharing().GetFence(); (fence != "") != reads {
					t.Errorf("%s, decided by %s, with the right to read %v: the fence %q has tokens", way, decidedBy, reads, fence)
				}
				if info.GetStatus() != semav1.Status_OWNED_BY_SOMEONE_ELSE || info.GetExpiresAt() == nil || info.GetCreatedAt() == nil {
					t.Errorf("%s, decided by %s: clients need the status and the times of %v", way, decidedBy, info)
				}
			}
		}
	}
}

// sharedLockNode reports every lock as one of several holders, so that it has a fence.
type besideOthers struct{ *fakenode.Node }

func withFence(info sema.Info) sema.Info {
	info.SetPermitUsage(2, 2)
	info.SetSharing(sema.Sharing{Terms: sema.Terms{Permits: 2}, Holders: 2, Fence: "42,31"})
	return info
}

func (n besideOthers) Acquire(ctx context.Context, req transport.AcquireRequest) (sema.Info, error) {
	info, err := n.Node.Acquire(ctx, req)
	return withFence(info), err
}

func (n besideOthers) Wait(ctx context.Context, req transport.AcquireRequest, told func(sema.Place)) (sema.Info, error) {
	info, err := n.Node.Wait(ctx, req, func(p sema.Place) { p.Holder = withFence(p.Holder); told(p) })
	return withFence(info), err
}

// The audit log names the owner of a force-released lock. The response names it only if the caller has
// the read permission.
func TestForceTellsReadersWhose(t *testing.T) {
	for rights, want := range map[string]string{"[read, force]": "the holder", "[force]": transport.SomebodyElse} {
		g := guard(t, true, nil)
		g.reload(strings.Replace(rules, "[read, force]", rights, 1))
		held, err := g.Acquire(t.Context(), transport.AcquireRequest{Name: "x", Owner: "the holder", Timeout: time.Minute})
		if err != nil {
			t.Fatal(err)
		}
		resp, err := g.client(operator).ForceRelease(within(t, patience), &semav1.ForceReleaseRequest{Name: "x", Token: held.Token})
		if err != nil || resp.GetInfo().GetOwner() != want || resp.GetInfo().GetToken() != held.Token {
			t.Errorf("with %s: %v, %v; want owner %q", rights, resp, err, want)
		}
		if !strings.Contains(g.log.String(), `owner="the holder"`) {
			t.Errorf("with %s: the audit log does not say whose hold was ended", rights)
		}
	}
}
