package host

import (
	"errors"
	"math"
	"testing"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

func TestMemoryIsTheSmallestLimit(t *testing.T) {
	t.Parallel()
	const mb = 1_000_000
	none := func() (uint64, error) { return 0, memlimit.ErrNoLimit }
	unreadable := func() (uint64, error) { return 0, errors.New("permission denied") }
	for _, c := range []struct {
		name           string
		group, machine memlimit.Provider
		goLimit        int64
		want           uint64
	}{
		{"the machine's", none, memlimit.Limit(8000 * mb), math.MaxInt64, 8000 * mb},
		{"the control group's", memlimit.Limit(400 * mb), memlimit.Limit(8000 * mb), math.MaxInt64, 400 * mb},
		{"a control group that allows more than there is", memlimit.Limit(9000 * mb), memlimit.Limit(8000 * mb), math.MaxInt64, 8000 * mb},
		{"GOMEMLIMIT", memlimit.Limit(400 * mb), memlimit.Limit(8000 * mb), 200 * mb, 200 * mb},
		{"GOMEMLIMIT that follows from the control group", memlimit.Limit(400 * mb), memlimit.Limit(8000 * mb), 360 * mb, 400 * mb},
		{"GOMEMLIMIT that is above the control group", memlimit.Limit(400 * mb), memlimit.Limit(8000 * mb), 1000 * mb, 400 * mb},
		{"GOMEMLIMIT alone", unreadable, none, 200 * mb, 200 * mb},
		{"nothing is known", unreadable, none, math.MaxInt64, 0},
	} {
		if got := available(c.group, c.machine, c.goLimit); got != c.want {
			t.Errorf("%s: %d, want %d", c.name, got, c.want)
		}
	}
}

// Every machine that runs tests has a known amount of memory.
func TestMemoryOfThisMachine(t *testing.T) {
	t.Parallel()
	memory := System().Memory
	if first, again := memory(), memory(); first == 0 || again != first {
		t.Errorf("it has %d bytes, and then %d", first, again)
	}
}
