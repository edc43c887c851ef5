package fence_test

import (
	"context"
	"errors"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/fence"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/sematest"
)

// The tests of AdvanceLock that need a database are in the module postgrestest.

// An acquirer acquires the lock "b" and returns its Info.
type acquirer func(ctx context.Context, c *client.Client, terms sema.Terms) (sema.Info, error)

func acquireWithLock(ctx context.Context, c *client.Client, terms sema.Terms) (sema.Info, error) {
	options := client.LockOptions{Permits: terms.Permits, Weight: terms.Weight, Shared: terms.Shared, Also: slices.Collect(terms.Also.All())}
	lock, err := c.Lock(ctx, "b", options)
	if err != nil {
		return sema.Info{}, err
	}
	return lock.Info(), lock.Unlock(ctx)
}

func acquireWithIsolate(ctx context.Context, c *client.Client, terms sema.Terms) (sema.Info, error) {
	options := sema.IsolateOptions{Permits: terms.Permits, Weight: terms.Weight, Shared: terms.Shared, Also: slices.Collect(terms.Also.All())}
	return sema.Isolate(ctx, c, "b", "test", func(_ context.Context, hold sema.Info) (sema.Info, error) { return hold, nil }, options)
}

// acquireFromQueue runs acquire behind another holder.
func acquireFromQueue(t *testing.T, acquire acquirer, terms sema.Terms) (sema.Info, error) {
	fake := sematest.New(t)
	first, err := fake.NewClient().Lock(t.Context(), "b", client.LockOptions{})
	testutil.Must(t, err)
	var info sema.Info
	done := make(chan error, 1)
	go func() {
		var err error
		info, err = acquire(t.Context(), fake.Client, terms)
		done <- err
	}()
	testutil.Until(t, "the request is queued", func() bool {
		current, err := fake.Get(t.Context(), "b")
		return err == nil && current.Waiting == 1
	})
	testutil.Must(t, first.Unlock(t.Context()))
	err = testutil.Receive(t, "the grant", done)
	return info, err
}

func TestAdvanceLockAcceptsOnlyExclusiveLocks(t *testing.T) {
	also := sema.NewParts
	for name, c := range map[string]struct {
		terms    sema.Terms
		names    []string
		rejected string // the name in the error
	}{
		"plain":                     {names: []string{"b"}},
		"one permit":                {terms: sema.Terms{Permits: 1}, names: []string{"b"}},
		"all permits":               {terms: sema.Terms{Permits: 3, Weight: 3}, names: []string{"b"}},
		"some permits":              {terms: sema.Terms{Permits: 3, Weight: 2}, rejected: "b"},
		"two permits":               {terms: sema.Terms{Permits: 2}, rejected: "b"},
		"shared":                    {terms: sema.Terms{Shared: true}, rejected: "b"},
		"first name shared":         {terms: sema.Terms{Shared: true, Also: also(sema.Part{Name: "a"})}, rejected: "b"},
		"last name shared":          {terms: sema.Terms{Also: also(sema.Part{Name: "a"}, sema.Part{Name: "c", Shared: true})}, rejected: "c"},
		"last name with permits":    {terms: sema.Terms{Also: also(sema.Part{Name: "c", Permits: 2})}, rejected: "c"},
		"last name has all permits": {terms: sema.Terms{Also: also(sema.Part{Name: "a", Permits: 2, Weight: 2})}, names: []string{"a", "b"}},
		"names in byte order": { // UTF-16 would sort the last two the other way
			terms: sema.Terms{Also: also(sema.Part{Name: "\U0001F512"}, sema.Part{Name: "\uFF21"}, sema.Part{Name: "C"})},
			names: []string{"C", "b", "\uFF21", "\U0001F512"},
		},
	} {
		for api, acquire := range map[string]acquirer{"Lock": acquireWithLock, "Isolate": acquireWithIsolate} {
			t.Run(name+"/"+api, func(t *testing.T) {
				immediate, err := acquire(t.Context(), sematest.New(t).Client, c.terms)
				testutil.Must(t, err)
				queued, err := acquireFromQueue(t, acquire, c.terms)
				testutil.Must(t, err)
				for _, info := range []sema.Info{immediate, queued} {
					names, err := fence.ExclusiveNames(info)
					if !slices.Equal(names, c.names) {
						t.Errorf("names %q, %v; want %q", names, err, c.names)
					}
					invalid, ok := errors.AsType[*sema.InvalidError](err)
					namesThePart := ok && invalid.Value == c.rejected
					if c.rejected != "" && !namesThePart {
						t.Errorf("error %v, want ErrInvalid for %q", err, c.rejected)
					}
				}
			})
		}
	}
}

func TestAdvanceLockRejectsInvalidArguments(t *testing.T) {
	fake := sematest.New(t)
	lock, err := fake.NewClient().Lock(t.Context(), "report", client.LockOptions{})
	testutil.Must(t, err)
	foreign, err := fake.Get(t.Context(), "report")
	testutil.Must(t, err)

	for name, c := range map[string]struct {
		lock sema.Info
		want string
	}{
		"no lock":               {sema.Info{}, "a lock that the caller has acquired"},
		"another client's lock": {foreign, "a lock that the caller has acquired"},
		"no name":               {sema.Info{Token: 5}, "invalid resource"},
		"token beyond bigint":   {sema.Info{Name: "report", Token: math.MaxInt64 + 1}, "invalid token"},
		"no transaction":        {lock.Info(), "an open transaction"},
	} {
		err := fence.AdvanceLock(t.Context(), nil, c.lock)
		if !errors.Is(err, sema.ErrInvalid) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, want ErrInvalid with %q", name, err, c.want)
		}
	}
}
