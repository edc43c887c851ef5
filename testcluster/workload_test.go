package testcluster

import (
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/testcluster/internal/workload"
)

// A command during the silence would record cluster time, and so hide a leader that fails to.
func TestIdleWorkloadWritesNoCommands(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	t.Parallel()
	const silence = 2 * time.Minute
	schedule := Schedule{{At: 40 * time.Second, Fault: "kill", On: roleLeader, For: time.Second}, {At: 90 * time.Second, Fault: faultTransferSeries, On: allNodes, For: 10 * time.Second}}
	report := Chaos(t, ChaosOptions{Duration: silence + time.Minute, Schedule: schedule, Options: Options{ElectionTimeout: 10 * time.Second},
		Workload: Workload{Idle: true, Timeout: silence}})
	for _, e := range report.log {
		if e.At > 30*time.Second && e.At < silence && len(e.Batch.Commands) > 0 {
			t.Errorf("entry %d, stored at %v, has commands: %+v", e.Index, e.At, e.Batch.Commands)
		}
	}
	// Without observed leaders, "expires in time" would pass trivially.
	var led time.Duration
	for _, p := range report.timing.Leaders {
		led += p.To - p.From
	}
	if led < silence {
		t.Errorf("a leader was seen working for %v of %v", led, report.Elapsed)
	}
}

func TestExtremeWorkloadIsValidAndAtTheLimits(t *testing.T) {
	w := ChaosOptions{Workload: Workload{Extreme: true}.withDefaults()}.workers()
	name := w.Name(0)
	owner := workload.Padded("c1-w1-1", sema.MaxOwnerBytes)
	if err := sema.Validate(name, owner, w.Timeout); err != nil || len(name) != sema.MaxNameBytes || len(owner) != sema.MaxOwnerBytes {
		t.Errorf("name of %d bytes, owner of %d bytes: %v", len(name), len(owner), err)
	}
	for _, terms := range w.Terms() {
		if err := terms.Validate(); err != nil {
			t.Error(err)
		}
	}
}
