package redisload

import (
	"context"
	"errors"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/wire"
)

// Native takes locks with the Go client.
type Native struct {
	worker
	client *client.Client
}

// NewNative returns a client that records its calls in h.
func NewNative(h *History, name string, seed uint64, cl *client.Client) *Native {
	return &Native{newWorker(h, name, seed), cl}
}

// Run works until ctx is done.
func (n *Native) Run(ctx context.Context) {
	for n.pause(ctx, time.Second) {
		n.cycle(ctx)
	}
}

// cycle waits for a lock, renews it a few times, and usually releases it.
func (n *Native) cycle(ctx context.Context) {
	lock := n.call(n.newOp(nativeAcquire), 0)
	if lock.reply != replyOK {
		return
	}
	n.call(lock.as(nativeSwap), lock.token)
	for n.pause(ctx, time.Second) && n.oneIn(2) {
		if n.call(lock.as(nativeRenew), lock.token).reply != replyOK {
			break
		}
	}
	if !n.oneIn(8) {
		n.call(lock.as(nativeRelease), lock.token)
	}
}

func (n *Native) call(o op, token uint64) op {
	ctx, cancel := context.WithTimeout(context.Background(), callTimeout)
	defer cancel()
	name := keyName(o.group, o.keys[0])
	return n.record(o, func(o *op) {
		o.reply = replyUnknown
		switch o.kind {
		case nativeAcquire:
			info, err := n.client.Fork().(sema.Waiter).AcquireWait(ctx, name, o.value, o.ttl, nil)
			if err == nil && info.Status == sema.Acquired {
				o.reply = replyOK
				o.token = info.Token
			}
		case nativeRenew:
			if _, err := n.client.TouchToken(ctx, name, token); err == nil {
				o.reply = replyOK
			} else if errors.Is(err, sema.ErrNotHeld) {
				o.reply = replyNil
			}
		case nativeRelease:
			released, err := n.client.Backend().ReleaseStrict(ctx, wire.ReleaseRequest{Name: name, Token: token})
			if err == nil && released {
				o.reply = "1"
			} else if err == nil || errors.Is(err, sema.ErrNotHeld) {
				o.reply = "0"
			}
		case nativeSwap:
			step := []wire.SwapStep{
				{Action: wire.SwapEnd},
				{Action: wire.SwapSetTTL, TTL: sema.MinTimeout},
				{Action: wire.SwapGrant, TTL: o.ttl, Owner: o.value + "-swap"},
			}[n.chance.IntN(3)]
			step.Name = name
			step.Token = token
			result, err := n.client.Backend().Swap(ctx, wire.SwapRequest{Steps: []wire.SwapStep{step}})
			if err == nil && result.Applied {
				o.reply = replyOK
			} else if err == nil {
				o.reply = replyNative
			}
		}
	})
}
