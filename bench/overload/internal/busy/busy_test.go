//go:build linux

package busy

import (
	"context"
	"errors"
	"io"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// scriptedLocker returns the given results from successive calls of acquire and release.
type scriptedLocker struct {
	locker
	results []error
}

func (l *scriptedLocker) acquire(ctx context.Context) (time.Time, error) {
	return time.Time{}, l.release(ctx)
}

func (l *scriptedLocker) release(context.Context) error {
	err := l.results[0]
	l.results = l.results[1:]
	return err
}

func startEmptyLoad(t *testing.T) *Load {
	t.Helper()
	l, err := StartLoad(t.Context(), Target{}, 0, false)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := l.Stop(); err != nil {
			t.Error(err)
		}
	})
	return l
}

func TestCycleRetriesAndCountsErrors(t *testing.T) {
	for name, test := range map[string]struct {
		results   []error
		completed bool
		errors    map[string]int
	}{
		"no error":               {[]error{nil, nil}, true, nil},
		"failed acquires":        {[]error{errors.New("port 1"), errors.New("port 22"), nil, nil}, true, map[string]int{"acquire: port N": 2}},
		"lost release response":  {[]error{nil, io.EOF, errNotHeld}, true, map[string]int{"release: EOF": 1}},
		"lock lost while in use": {[]error{nil, errNotHeld}, false, map[string]int{"release: " + errNotHeld.Error(): 1}},
	} {
		synctest.Test(t, func(t *testing.T) {
			l := startEmptyLoad(t)
			completed := l.shared.cycle(t.Context(), &scriptedLocker{results: test.results})
			if r, err := l.Take(); err != nil || completed != test.completed || !maps.Equal(r.Errors, test.errors) {
				t.Errorf("%s: completed %v with errors %v, %v", name, completed, r.Errors, err)
			}
		})
	}
}

func TestTakeBeginsEachCycleAtTheEndOfThePrevious(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := startEmptyLoad(t)
		burst := Now()
		l.GrowTo(2)
		l.shared.cycles.append(completion{1, burst + 5})
		l.shared.cycles.append(completion{1, burst + 7})
		r, err := l.Take()
		if err != nil || !slices.Equal(r.Completed, []Cycle{{1, burst, burst + 5}, {1, burst + 5, burst + 7}}) ||
			!slices.Equal(r.Unfinished, []Cycle{{0, burst, 0}, {1, burst + 7, 0}}) {
			t.Errorf("got %+v, %v", r, err)
		}
	})
}

func TestJournalReadsAroundSlowWriter(t *testing.T) {
	j := &startEmptyLoad(t).shared.grants
	c := new(cursor)
	expect := func(want ...Grant) {
		t.Helper()
		if got, err := j.read(c); err != nil || !slices.Equal(got, want) {
			t.Errorf("got %v, %v; want %v", got, err, want)
		}
	}
	j.reserved.Add(1) // by a writer that is then preempted
	j.append(Grant{Created: 2})
	expect(Grant{Created: 2})
	j.entries[0].value.Created = 1
	j.entries[0].written.Store(true)
	expect(Grant{Created: 1})
	expect()

	j.reserved.Store(journalSize)
	j.append(Grant{})
	if _, err := j.read(c); err == nil {
		t.Error("no error for a full journal")
	}
}

func TestKeepRenewingReportsLoss(t *testing.T) {
	const ttl, never = 9 * time.Second, time.Minute
	for name, test := range map[string]struct {
		renew func(context.Context) error
		want  time.Duration
	}{
		"renewed":  {func(context.Context) error { return nil }, never},
		"rejected": {func(context.Context) error { return errNotHeld }, ttl / 3},
		"failing":  {func(context.Context) error { return io.EOF }, 8900 * time.Millisecond},
		"hanging":  {func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }, 8900 * time.Millisecond},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), never)
			defer cancel()
			began := time.Now()
			all := holders{{held: keepRenewing(ctx, began, ttl, test.renew)}}
			before := all.reported()
			<-all[0].held.Done()
			if got := time.Since(began); got != test.want || before.Reported != 0 || all.reported().Reported != 1 {
				t.Errorf("%s: lost after %v, want %v; reported %+v, then %+v", name, got, test.want, before, all.reported())
			}
		})
	}
}
