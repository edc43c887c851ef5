package sema_test

import (
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema"
)

func TestPartsRoundTrip(t *testing.T) {
	for _, parts := range [][]sema.Part{
		nil,
		{{}},
		{{Name: "a"}, {Name: "b;c,\x00", Permits: 8, Weight: 3}, {Name: strings.Repeat("é", 200), Shared: true}},
		{{Name: "invalid values survive for validation", Permits: math.MinInt, Weight: math.MaxInt}},
	} {
		ps := sema.NewParts(parts...)
		if got := slices.Collect(ps.All()); !slices.Equal(got, parts) || ps.Len() != len(parts) {
			t.Errorf("NewParts(%v) has length %d and elements %v", parts, ps.Len(), got)
		}
		if got, want := ps.String(), fmt.Sprintf("%+v", parts); got != want {
			t.Errorf("String() = %s, want %s", got, want)
		}
		for range ps.All() {
			break // panics if the iterator continues
		}
	}
}

func TestPartsCompareByValue(t *testing.T) {
	a := sema.Part{Name: "a"}
	b := sema.Part{Name: "b"}
	if sema.NewParts(a, b) != sema.NewParts(sema.Part{Name: "a", Permits: 1, Weight: 1}, b) {
		t.Error("equivalent lists differ")
	}
	if sema.NewParts(a, b) == sema.NewParts(b, a) {
		t.Error("the order is ignored")
	}
	if terms := (sema.Terms{Also: sema.NewParts([]sema.Part{}...)}); terms.Pointer() != nil {
		t.Error("an empty list is not the zero value")
	}
}

// numbered returns n parts with distinct names of the given length.
func numbered(n, length int) (parts []sema.Part) {
	for i := range n {
		parts = append(parts, sema.Part{Name: fmt.Sprintf("%0*d", length, i)})
	}
	return parts
}

func TestTermsValidateFor(t *testing.T) {
	also := func(parts ...sema.Part) sema.Terms { return sema.Terms{Also: sema.NewParts(parts...)} }
	first := strings.Repeat("f", 64)
	for what, tc := range map[string]struct {
		terms sema.Terms
		want  string // part of the message; empty if the terms are valid
	}{
		"both limits reached":     {also(numbered(31, 64)...), ""},
		"too many names":          {also(numbered(32, 2)...), `"33 names": want at most 32`},
		"too many bytes":          {also(append(numbered(30, 64), numbered(1, 65)...)...), `"2049 bytes": want at most 2048`},
		"first name repeated":     {also(sema.Part{Name: first, Shared: true}), "each name only once"},
		"other name repeated":     {also(sema.Part{Name: "a"}, sema.Part{Name: "b"}, sema.Part{Name: "a"}), `"a": want each name only once`},
		"empty name":              {also(sema.Part{}), "invalid also"},
		"weight above limit":      {also(sema.Part{Name: "a", Permits: 2, Weight: 3}), `permit limit of 2 (for "a")`},
		"shared with limit":       {also(sema.Part{Name: "a", Permits: 2, Shared: true}), `shared lock (for "a")`},
		"all slots":               {also(sema.Part{Name: "a", Permits: 10_000, Weight: 9999}), ""},
		"too many slots":          {also(sema.Part{Name: "a", Permits: 10_000, Weight: 10_000}), `invalid weight "10001"`},
		"shared takes no slots":   {also(sema.Part{Name: "a", Shared: true, Weight: 10_000}), ""},
		"longest maximum":         {sema.Terms{AtMost: sema.MaxTimeout}, ""},
		"minimum exceeds maximum": {sema.Terms{AtLeast: time.Hour, AtMost: time.Minute}, ""},
		"maximum too long":        {sema.Terms{AtMost: sema.MaxTimeout + 1}, "invalid at most"},
		"negative maximum":        {sema.Terms{AtMost: -1}, "invalid at most"},
	} {
		err := tc.terms.ValidateFor(first)
		unexpectedError := tc.want == "" && err != nil
		wrongError := tc.want != "" && (!errors.Is(err, sema.ErrInvalid) || !strings.Contains(err.Error(), tc.want))
		if unexpectedError || wrongError {
			t.Errorf("%s: got %v, want %q", what, err, tc.want)
		}
	}
}

func TestInfoParts(t *testing.T) {
	pool := sema.Part{Name: "pool", Permits: 8, Weight: 2}
	config := sema.Part{Name: "config", Shared: true}
	info := sema.Info{Name: "env", Token: 9}
	first := sema.HeldPart{Part: sema.Part{Name: "env"}, Slots: []int{0}, Fence: "9"}
	check := func(what string, want ...sema.HeldPart) {
		t.Helper()
		if got := info.Parts(); !reflect.DeepEqual(got, want) {
			t.Errorf("%s: Parts() = %+v, want %+v", what, got, want)
		}
		for _, p := range want {
			if got, ok := info.Part(p.Name); !ok || !reflect.DeepEqual(got, p) {
				t.Errorf("%s: Part(%q) = %+v, %v", what, p.Name, got, ok)
			}
		}
		if got, ok := info.Part("other"); ok {
			t.Errorf("%s: Part of another name = %+v", what, got)
		}
	}
	check("plain lock", first)
	terms := sema.Terms{Also: sema.NewParts(config, pool)}
	info.SetSharing(sema.Sharing{Terms: terms})
	check("result of Get", first, sema.HeldPart{Part: config}, sema.HeldPart{Part: pool})
	info.SetSharing(sema.Sharing{Terms: terms, AlsoSlots: ";1,3", AlsoFences: "9,4;9,7"})
	check("grant", first, sema.HeldPart{Part: config, Fence: "9,4"}, sema.HeldPart{Part: pool, Slots: []int{1, 3}, Fence: "9,7"})
}

func TestIsolateRejectsRepeatedName(t *testing.T) {
	svc := sharer{newQueueScript(grantAfter(0))}
	_, err := sema.Isolate(t.Context(), svc, "job", "me", workFor(svc.script, 0), sema.IsolateOptions{Also: []sema.Part{{Name: "job"}}})
	if !errors.Is(err, sema.ErrInvalid) {
		t.Errorf("got %v, want ErrInvalid", err)
	}
	svc.expect(t)
}
