package host

import "testing"

func TestSchedulerIsMeasuredOnlyInRealApplications(t *testing.T) {
	for name, tc := range map[string]struct {
		host Host
		want bool
	}{
		"embedded":  {Host{}, true},
		"dedicated": {Host{Dedicated: true}, false},
		"simulated": {Host{Clock: new(systemClock)}, false},
	} {
		h := tc.host.WithDefaults()
		if got := h.SchedulerDelay != nil; got != tc.want {
			t.Errorf("%s: measured = %t, want %t", name, got, tc.want)
		}
		h.Close()
	}
}
