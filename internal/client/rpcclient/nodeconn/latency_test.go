package nodeconn

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/semanode/sema/internal/client/retry"
)

func TestSlowHandshakeDelaysProbesExceptForWaiters(t *testing.T) {
	for handshake := time.Second; handshake <= retry.MaxResponseTime; handshake += time.Second {
		synctest.Test(t, func(t *testing.T) {
			var l latency
			l.connected(handshake)
			if got := l.probeTimeout(); got != retry.MaxLoadTimeout || l.toleratedSilence() == 0 {
				t.Errorf("after a handshake of %v: timeout %v and silence %d do not allow for the load", handshake, got, l.toleratedSilence())
			}
			l.waiters.Add(1)
			if got := l.probeTimeout(); got > retry.WaiterProbeTimeout || l.toleratedSilence() != 0 {
				t.Errorf("after a handshake of %v: timeout %v and silence %d delay a waiter", handshake, got, l.toleratedSilence())
			}
			l.waiters.Add(-1)
			l.observe(time.Millisecond)
			if got := l.probeTimeout(); got != retry.MinProbeTimeout {
				t.Errorf("timeout after a fast probe = %v, want %v", got, retry.MinProbeTimeout)
			}
		})
	}
}
