package daemon

import (
	"context"
	"errors"
	"math/bits"
	"strconv"
	"strings"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"

	"github.com/semanode/sema/internal/host"
)

// Size is a flag value for a number of bytes, such as 400MB or 2GiB.
type Size uint64

var sizeUnits = []struct {
	name  string
	bytes uint64
}{
	{"KiB", 1 << 10}, {"MiB", 1 << 20}, {"GiB", 1 << 30}, {"TiB", 1 << 40},
	{"kB", 1e3}, {"KB", 1e3}, {"MB", 1e6}, {"GB", 1e9}, {"TB", 1e12}, {"B", 1}, {"", 1},
}

var errSize = errors.New("want a size, such as 400MB or 2GiB")

// Set implements [pflag.Value].
func (s *Size) Set(value string) error {
	for _, unit := range sizeUnits {
		number, ok := strings.CutSuffix(value, unit.name)
		if !ok {
			continue
		}
		n, err := strconv.ParseUint(strings.TrimSpace(number), 10, 64)
		high, bytes := bits.Mul64(n, unit.bytes)
		if err != nil || high != 0 {
			return errSize
		}
		*s = Size(bytes)
		return nil
	}
	return errSize
}

// String implements [pflag.Value]. It uses the largest unit that gives a whole number.
func (s *Size) String() string {
	if *s == 0 {
		return ""
	}
	best := uint64(*s)
	unit := "B"
	for _, u := range sizeUnits {
		if n := uint64(*s) / u.bytes; uint64(*s)%u.bytes == 0 && n < best {
			best = n
			unit = u.name
		}
	}
	return strconv.FormatUint(best, 10) + unit
}

// Type implements [pflag.Value].
func (*Size) Type() string { return "size" }

// memoryPeriod is how often the cgroup limit is read.
const memoryPeriod = 10 * time.Second

// LimitHeap sets the garbage collector's memory limit from limit or, if that is zero, from the cgroup
// limit, which it follows until ctx is done. It does nothing if there is no limit or $GOMEMLIMIT is
// set.
func LimitHeap(ctx context.Context, limit uint64) {
	allowed := memlimit.FromCgroup
	if limit != 0 {
		allowed = memlimit.Limit(limit)
	}
	// An error means that there is no readable cgroup.
	_, _ = memlimit.Set(memlimit.WithRatio(host.GoShare), memlimit.WithProvider(allowed), memlimit.WithRefreshInterval(ctx, memoryPeriod))
}
