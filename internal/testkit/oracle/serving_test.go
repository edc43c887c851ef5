package oracle_test

import (
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema/internal/testkit/oracle"
)

func TestServes(t *testing.T) {
	const limit = 7 * time.Second
	healthy := func(from, to time.Duration) oracle.Period {
		return oracle.Period{From: from * time.Second, To: to * time.Second, What: "n1, n2"}
	}
	for _, c := range []struct {
		name    string
		healthy []oracle.Period
		granted []time.Duration // seconds
		longest time.Duration   // also seconds
		want    []string        // one for each violation
	}{
		{name: "no healthy majority"},
		{name: "no grants in short healthy periods", healthy: []oracle.Period{healthy(0, 7), healthy(8, 15)}, longest: 7},
		{name: "nothing is granted at all", healthy: []oracle.Period{healthy(0, 8)}, longest: 8, want: []string{"8.000s, from 0.000s to 8.000s, while n1, n2 were healthy"}},
		{name: "granted in time", healthy: []oracle.Period{healthy(0, 20)}, granted: []time.Duration{1, 6, 13, 18}, longest: 7},
		{name: "granted late", healthy: []oracle.Period{healthy(0, 20)}, granted: []time.Duration{1, 6, 14, 18}, longest: 8, want: []string{"from 6.000s to 14.000s"}},
		{name: "what was granted before does not count", healthy: []oracle.Period{healthy(5, 13)}, granted: []time.Duration{4, 13}, longest: 8, want: []string{"from 5.000s to 13.000s"}},
		{name: "the end", healthy: []oracle.Period{healthy(0, 20)}, granted: []time.Duration{5, 12}, longest: 8, want: []string{"from 12.000s to 20.000s"}},
		{name: "several majorities, reported once", healthy: []oracle.Period{healthy(0, 10), healthy(1, 11), healthy(0, 12), healthy(30, 40)}, longest: 12,
			want: []string{"from 0.000s to 12.000s", "from 30.000s to 40.000s"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := oracle.Serving{Healthy: c.healthy, Faults: []oracle.Period{{From: 0, To: time.Hour, What: "flood on n3"}, {From: time.Hour, To: 2 * time.Hour, What: "drought"}}}
			for _, at := range c.granted {
				s.Granted = append(s.Granted, at*time.Second)
			}
			if got := s.Longest(); got != c.longest*time.Second {
				t.Errorf("the longest is %v, want %v", got, c.longest*time.Second)
			}
			found := oracle.Serves(s, limit)
			if len(found) != len(c.want) {
				t.Fatalf("%d violations, want %d: %+v", len(found), len(c.want), found)
			}
			for i, v := range found {
				if v.Verdict != "serves" || !strings.Contains(v.Text, c.want[i]) || !strings.Contains(v.Text, "flood on n3") || strings.Contains(v.Text, "drought") {
					t.Errorf("%s: %s\nwant %q", v.Verdict, v.Text, c.want[i])
				}
			}
		})
	}
}
