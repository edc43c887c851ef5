package host_test

import (
	"testing"
	"time"

	"github.com/semanode/sema/internal/server/host"
)

// If the wall time had a monotonic reading, subtracting two times would use that clock, and hide
// that the wall clock was set.
func TestWallHasNoMonotonicReading(t *testing.T) {
	t.Parallel()
	wall := host.System().Clock.Wall()
	if wall != wall.Round(0) {
		t.Errorf("%v has a monotonic reading", wall)
	}
	if off := time.Since(wall).Abs(); off > time.Minute {
		t.Errorf("it is off by %v", off)
	}
}
