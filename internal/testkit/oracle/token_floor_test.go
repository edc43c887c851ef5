package oracle

import (
	"testing"
	"time"

	"github.com/semanode/sema"
)

func TestFloorCheckReportsTokensThatFallBehindTheClock(t *testing.T) {
	const first = 1 << 50
	for name, tc := range map[string]struct {
		after    time.Duration
		token    uint64
		violates bool
	}{
		"on the floor":       {time.Second, first + 62_500, false},
		"above it":           {time.Second, first + 100_000, false},
		"below it":           {time.Second, first + 62_499, true},
		"consecutive":        {time.Hour, first + 1, true},
		"the clock is back":  {-time.Hour, first + 1, false},
		"the clock is wrong": {401 * 24 * time.Hour, first + 1, false},
	} {
		violates := false
		report := func(string, ...any) { violates = true }
		start := time.UnixMicro(first)
		f := floorCheck{applies: true, entry: 1}
		f.grant(sema.Info{Token: first + 1, CreatedAt: start}, report)
		f.grant(sema.Info{Token: first, CreatedAt: start}, report)
		f.entry++
		f.grant(sema.Info{Token: tc.token, CreatedAt: start.Add(tc.after)}, report)
		if violates != tc.violates {
			t.Errorf("%s: reported a violation: %v, want %v", name, violates, tc.violates)
		}
	}
}
