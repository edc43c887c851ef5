package lease_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/semanode/sema/internal/core/lease"
	"github.com/semanode/sema/internal/lib/system/boottime"
)

func TestOtherGrantComparesTruncatedMilliseconds(t *testing.T) {
	at := time.Date(2026, 1, 2, 3, 4, 5, 6_999_999, time.UTC)
	for _, tc := range []struct {
		name              string
		acquired, current time.Time
		want              bool
	}{
		{"equal", at, at, false},
		{"another time zone", at, at.In(time.FixedZone("east", 3600)), false},
		{"truncated to microseconds", at, at.Truncate(time.Microsecond), false},
		{"truncated to milliseconds", at.Truncate(time.Millisecond), at, false},
		{"absent in the acquire", time.Time{}, at, false},
		{"absent in the renewal", at, time.Time{}, false},
		{"next millisecond", at, at.Add(time.Nanosecond), true},
		{"earlier", at, at.Add(-time.Millisecond), true},
	} {
		if got := lease.OtherGrant(tc.acquired, tc.current); got != tc.want {
			t.Errorf("%s: got %t, want %t", tc.name, got, tc.want)
		}
	}
}

func TestMarkGoneEndsLeaseWithFirstCause(t *testing.T) {
	l := lease.New(t.Context(), boottime.Now(), time.Hour, errLost)
	l.MarkGone(lease.ErrOtherGrant)
	l.MarkGone(errLost)
	if cause := context.Cause(l.Context()); !l.Lost() || !errors.Is(cause, lease.ErrOtherGrant) || !errors.Is(l.Gone(), cause) {
		t.Errorf("got lost %t, cause %v and gone %v, want a loss with ErrOtherGrant", l.Lost(), cause, l.Gone())
	}
}

func TestEndedLeaseCanBeMarkedGone(t *testing.T) {
	l := lease.New(t.Context(), boottime.Now(), time.Hour, errLost)
	l.Lose()
	if err := l.Gone(); err != nil {
		t.Errorf("a lease that is only lost is gone: %v", err)
	}
	l.MarkGone(lease.ErrOtherGrant)
	if err := l.Gone(); !errors.Is(err, lease.ErrOtherGrant) {
		t.Errorf("got %v, want ErrOtherGrant", err)
	}
}
