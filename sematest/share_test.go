package sematest_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/sematest"
)

// The fake supports several holders, and Advance also applies to minimum hold times.
func TestCountingSemaphore(t *testing.T) {
	f := sematest.New(t)
	two := client.LockOptions{Permits: 2}
	lock := func(opts client.LockOptions) *client.Lock {
		t.Helper()
		l, err := f.TryLock(t.Context(), "exports", opts)
		if err != nil {
			t.Fatal(err)
		}
		return l
	}
	first := lock(two)
	second := lock(two)
	if _, err := f.TryLock(t.Context(), "exports", two); !errors.Is(err, sema.ErrHeld) {
		t.Errorf("third TryLock with two permits = %v, want ErrHeld", err)
	}
	f.Advance(time.Hour)
	f.Lose("exports")
	if first.Context().Err() == nil || second.Context().Err() != nil {
		t.Errorf("context errors = %v, %v; want only the older lock lost", first.Context().Err(), second.Context().Err())
	}
	third := lock(client.LockOptions{Permits: 2, AtLeast: time.Minute})
	if err := errors.Join(second.Unlock(t.Context()), third.Unlock(t.Context())); err != nil {
		t.Error(err)
	}
	if _, err := f.TryLock(t.Context(), "exports", client.LockOptions{}); !errors.Is(err, sema.ErrHeld) {
		t.Errorf("TryLock during the minimum hold time = %v, want ErrHeld", err)
	}
	f.Advance(time.Minute)
	lock(client.LockOptions{})
}

// A waiter is granted a released lock once its minimum hold time has passed.
func TestWaiterIsGrantedAfterMinimumHoldTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := sematest.New(t)
		began := time.Now()
		for range 2 {
			l, err := f.Lock(t.Context(), "report", client.LockOptions{AtLeast: time.Minute})
			if err != nil {
				t.Fatal(err)
			}
			if err := l.Unlock(t.Context()); err != nil {
				t.Error(err)
			}
		}
		if took := time.Since(began); took != time.Minute {
			t.Errorf("the second lock was granted after %v, want 1m", took)
		}
	})
}

// The fake assigns fences at the current feature level, where the 102nd holder shares the newest fence.
func TestFenceInLargePool(t *testing.T) {
	f := sematest.New(t)
	var fences []string
	for range 102 {
		l, err := f.TryLock(t.Context(), "pool", client.LockOptions{Shared: true})
		if err != nil {
			t.Fatal(err)
		}
		fences = append(fences, l.Fence())
	}
	if fences[101] != fences[100] {
		t.Errorf("the fence is %s, want %s", fences[101], fences[100])
	}
}
