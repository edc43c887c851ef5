package testcluster

import (
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema/internal/testutil"
)

// The "serves" check fails if a cluster with a healthy majority grants nothing for too long.
func TestServesCheckDetectsOutages(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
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
		{"long", "2s all deaf 14s", deaf(DisablesNobody), 1},
		{"twice", "2s all deaf 14s\n22s all deaf 12s", deaf(DisablesNobody), 2},
		{"short", "2s all deaf 3s", deaf(DisablesNobody), 0},
		{"with no majority", "2s all deaf 14s", deaf(DisablesTarget), 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			if c.want > 1 {
				testutil.Long(t)
			}
			t.Parallel()
			schedule, err := ParseSchedule(c.schedule)
			if err != nil {
				t.Fatal(err)
			}
			last := schedule[len(schedule)-1]
			report := chaos(t, ChaosOptions{Duration: last.At + last.For + 10*time.Second, Schedule: schedule, Faults: []Fault{c.fault},
				Workload: Workload{Clients: 1}, MinOps: 1, Artifacts: t.TempDir()})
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
