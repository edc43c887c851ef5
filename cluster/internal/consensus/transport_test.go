package consensus

import (
	"bytes"
	"context"
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// Raft compares votes in the form that EncodePeer returns. Two members that had the same address, one after the
// other, must not look the same there, or a node could vote twice in a term.
func TestEncodePeerDistinguishesMembers(t *testing.T) {
	var trans Transport
	one := trans.EncodePeer("n1", "10.0.0.1:7373")
	another := trans.EncodePeer("n2@00", "10.0.0.1:7373")
	if bytes.Equal(one, another) {
		t.Errorf("two members are both %q", one)
	}
	for _, peer := range [][]byte{one, another, []byte("10.0.0.1:7373")} { // the last has the form of older versions
		if addr := trans.DecodePeer(peer); addr != raft.ServerAddress("10.0.0.1:7373") {
			t.Errorf("%q is at %q", peer, addr)
		}
	}
}

// A dial to a member's old, unresponsive address must not delay reaching it at a new one, as happens
// with Kubernetes pods.
func TestDialGivesUpOnSilentAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		silent := func(ctx context.Context, _, _ string) (net.Conn, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		for election, want := range map[time.Duration]time.Duration{750 * time.Millisecond: 2 * time.Second, 3 * time.Second: 6 * time.Second, time.Minute: 10 * time.Second} {
			began := time.Now()
			_, err := streamLayer{cfg: TransportConfig{DialMember: silent, ElectionTimeout: election}}.Dial("n2=b:7373", 10*time.Second)
			if took := time.Since(began); !errors.Is(err, context.DeadlineExceeded) || took != want {
				t.Errorf("election timeout %v: Dial failed after %v, want %v: %v", election, took, want, err)
			}
		}
	})
}
