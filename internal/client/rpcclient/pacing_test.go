package rpcclient

import (
	"context"
	"testing"

	"github.com/semanode/sema/internal/lib/wakeup"
)

func TestOnlyForwardedCallsAreWokenInTurns(t *testing.T) {
	for ctx, want := range map[context.Context]int{t.Context(): 0, MarkForwarded(t.Context()): 2} {
		s := newStream(ctx, nil)
		defer s.Close()
		yields := 0
		cs := &clientStream{stream: s, callers: wakeup.Pacer{Yield: func() { yields++ }}}
		call := &pendingCall{changed: make(chan struct{}, 1)}
		for range 2*wakeup.PerTurn + 1 { // the count spans messages
			cs.wakeCallers([]*pendingCall{call})
		}
		if yields != want || len(call.changed) != 1 {
			t.Errorf("got %d yields and %d signals, want %d and 1", yields, len(call.changed), want)
		}
	}
}
