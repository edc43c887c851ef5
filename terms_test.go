package sema_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"
	"unsafe"

	"github.com/semanode/sema"
)

func TestTermsValidate(t *testing.T) {
	for _, tc := range []struct {
		terms sema.Terms
		errs  []string // fields
	}{
		{sema.Terms{}, nil},
		{sema.Terms{Permits: 1, Weight: 1}, nil},
		{sema.Terms{Permits: sema.MaxPermits, Weight: sema.MaxPermits, AtLeast: sema.MaxTimeout}, nil},
		{sema.Terms{Shared: true, Weight: 3}, nil},
		{sema.Terms{Permits: -1}, []string{"permits"}},
		{sema.Terms{Permits: sema.MaxPermits + 1}, []string{"permits"}},
		{sema.Terms{Permits: 1, Shared: true}, []string{"permits"}},
		{sema.Terms{Permits: 3, Weight: 4}, []string{"weight"}},
		{sema.Terms{Weight: 2}, []string{"weight"}}, // an exclusive lock has only one permit
		{sema.Terms{Shared: true, Weight: sema.MaxPermits + 1}, []string{"weight"}},
		{sema.Terms{Permits: -1, Weight: -1, AtLeast: -1}, []string{"permits", "weight", "at least"}},
		{sema.Terms{AtLeast: sema.MaxTimeout + 1}, []string{"at least"}},
	} {
		err := tc.terms.Validate()
		wrongCount := err != nil && strings.Count(err.Error(), "\n")+1 != len(tc.errs)
		if errors.Is(err, sema.ErrInvalid) != (len(tc.errs) > 0) || wrongCount {
			t.Errorf("%+v: %v, want errors for %q", tc.terms, err, tc.errs)
		}
		for _, field := range tc.errs {
			if !strings.Contains(err.Error(), "invalid "+field) {
				t.Errorf("%+v: no error for %s in %v", tc.terms, field, err)
			}
		}
	}
}

// Programs compare Infos with ==, so equal Sharing values must compare equal.
func TestInfosWithEqualSharingAreEqual(t *testing.T) {
	info := func(fence string) sema.Info {
		i := sema.Info{Name: "exports", Token: 42}
		i.SetSharing(sema.Sharing{Terms: sema.Terms{Permits: 4}, Holders: 3, Slots: "2", Fence: strings.Clone(fence)})
		return i
	}
	if one, other := info("42,31,17"), info("42,31,17"); one != other {
		t.Error("Infos with equal contents differ")
	}
	if info("42,31,17") == info("42,31") {
		t.Error("Infos with different fences are equal")
	}
	lock := info("42")
	lock.SetSharing(sema.Sharing{})
	if lock != (sema.Info{Name: "exports", Token: 42}) || lock.HasTerms() || lock.Sharing() != (sema.Sharing{}) {
		t.Errorf("%+v is not an exclusive lock", lock)
	}
}

func TestInfosShareLongFence(t *testing.T) {
	with := func(holders int, fence string) (info sema.Info) {
		info.SetSharing(sema.Sharing{Terms: sema.Terms{Shared: true}, Holders: holders, Fence: fence})
		return info
	}
	fence := strings.Repeat("1000,", 100) + "1"
	a := with(200, fence)
	b := with(201, strings.Clone(fence))
	if a.Fence() != fence || a.Sharing().Holders != 200 {
		t.Errorf("got %+v, want 200 holders and fence %s", a.Sharing(), fence)
	}
	if a != with(200, strings.Clone(fence)) || a == with(200, fence+"0") {
		t.Error("Infos do not compare by their contents")
	}
	if unsafe.StringData(a.Fence()) != unsafe.StringData(b.Fence()) {
		t.Error("each Info has its own copy of the fence")
	}
}

func TestFenceAndSlots(t *testing.T) {
	for _, tc := range []struct {
		what    string
		token   uint64
		sharing sema.Sharing
		fence   string
		slots   []int
	}{
		{"no holder", 0, sema.Sharing{}, "", nil},
		{"an exclusive lock", 42, sema.Sharing{}, "42", []int{0}},
		{"two of four", 42, sema.Sharing{Terms: sema.Terms{Permits: 4, Weight: 2}, Holders: 2, Slots: "0,3", Fence: "42,31"}, "42,31", []int{0, 3}},
		{"a reader", 42, sema.Sharing{Terms: sema.Terms{Shared: true}, Holders: 200, Fence: "17"}, "17", nil},
		{"a short job", 42, sema.Sharing{Terms: sema.Terms{AtLeast: time.Minute}, Holders: 1, Slots: "0", Fence: "42"}, "42", []int{0}},
	} {
		info := sema.Info{Token: tc.token}
		info.SetSharing(tc.sharing)
		if info.Fence() != tc.fence || !slices.Equal(info.Slots(), tc.slots) {
			t.Errorf("%s has the fence %q and the slots %v, want %q and %v", tc.what, info.Fence(), info.Slots(), tc.fence, tc.slots)
		}
	}
}
