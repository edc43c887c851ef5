package consensus

import (
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// Raft checks the values that are derived from the election timeout, and must accept them all.
func TestRaftAcceptsMinElectionTimeout(t *testing.T) {
	for _, timeout := range []time.Duration{MinElectionTimeout, 24 * time.Millisecond, 750 * time.Millisecond} {
		trans := &Transport{cfg: TransportConfig{ElectionTimeout: timeout, Logger: hclog.NewNullLogger()}}
		c := Config{Member: "n1", Transport: trans, SnapshotInterval: 30 * time.Second, SnapshotThreshold: 16384, TrailingLogs: 10240}
		if err := raft.ValidateConfig(c.options()); err != nil {
			t.Errorf("%v: %v", timeout, err)
		}
	}
}
