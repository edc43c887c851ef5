package stall

import (
	"testing"
	"time"

	"github.com/semanode/sema/tests/conformance/protocol"
)

func at(seconds float64) protocol.Micros { return protocol.Micros(seconds * 1e6) }

func TestStallExcusesOnlyNearbyFailures(t *testing.T) {
	const ttl = 15 * time.Second
	// The probes are on time for a minute, except for a stall from 20 s to 21.25 s and a tolerated delay at 45 s.
	log := NewLog(0)
	for now := 0.25; now <= 60; now += 0.25 {
		stalled := now > 20 && now < 21.25
		if !stalled && now != 45 {
			log.Probed(at(now))
		}
	}

	tests := []struct {
		name         string
		failure, now float64
		want         time.Duration
	}{
		{"before the stall", 19.9, 60, 0},
		{"during the stall", 20.5, 60, time.Second},
		{"just within one TTL", 36.2, 60, time.Second},
		{"just over one TTL later", 36.3, 60, 0},
		{"after a tolerated delay", 50, 60, 0},
		{"during an overdue probe", 62, 62.25, 2 * time.Second},
		{"before an overdue probe", 59, 62.25, 0},
	}
	for _, test := range tests {
		if got := log.Longest(Before(at(test.failure), ttl), at(test.now)); got != test.want {
			t.Errorf("a failure %s: the longest stall is %v, want %v", test.name, got, test.want)
		}
	}
}
