package testcluster

import (
	"math/rand/v2"
	"strings"
	"testing"
	"time"
)

// The "serves" check fails if a cluster with a healthy majority grants nothing for too long.
func TestServesCheckDetectsOutages(t *testing.T) {
	deaf := func(disables Disabled) Fault {
		return Fault{Name: "deaf", About: "the prober cannot reach any node", On: OnCluster, Disables: disables,
			Inject: func(c *Cluster, _ string, _ *rand.Rand) Injury {
				return c.blockTraffic(func(from, _ string) bool { return from == "prober" })
			}}
	}
	for _, c := range []struct {
		name     string
		schedule string
		fault    Fault
		want     int // violations
	}{
		{"long", "10s all deaf 20s", deaf(DisablesNobody), 1},
		{"twice", "10s all deaf 20s\n40s all deaf 12s", deaf(DisablesNobody), 2},
		{"short", "10s all deaf 3s", deaf(DisablesNobody), 0},
		{"with no majority", "10s all deaf 20s", deaf(DisablesTarget), 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			schedule, err := ParseSchedule(c.schedule)
			if err != nil {
				t.Fatal(err)
			}
			report := chaos(t, ChaosOptions{Duration: time.Minute, Schedule: schedule, Faults: []Fault{c.fault}, Artifacts: t.TempDir()})
			if len(report.Violations) != c.want {
				t.Fatalf("want %d violations: %s", c.want, report)
			}
			for _, v := range report.Violations {
				if v.Verdict != "serves" || !strings.Contains(v.Text, "deaf on all") {
					t.Errorf("%s: %s", v.Verdict, v.Text)
				}
			}
		})
	}
}
