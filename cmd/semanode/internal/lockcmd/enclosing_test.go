package lockcmd

import (
	"strings"
	"testing"

	"github.com/semanode/sema"
)

// A request has to wait for the enclosing locks only if it cannot be held concurrently with them.
func TestCompatibleAppliesSmallestPermitLimit(t *testing.T) {
	t.Parallel()
	four := sema.Terms{Permits: 4}
	reader := sema.Terms{Shared: true}
	for _, tc := range []struct {
		name  string
		holds []sema.Terms
		other sema.Terms
		want  bool
	}{
		{"two exclusive locks", []sema.Terms{{}}, sema.Terms{}, false},
		{"two of four", []sema.Terms{four}, four, true},
		{"the last of four", []sema.Terms{four, four, four}, four, true},
		{"the fifth of four", []sema.Terms{four, four, four, four}, four, false},
		{"the smallest limit applies", []sema.Terms{four, four}, sema.Terms{Permits: 2}, false},
		{"readers", []sema.Terms{reader, reader}, reader, true},
		{"a writer", []sema.Terms{reader}, sema.Terms{}, false},
		{"heavy readers", []sema.Terms{{Shared: true, Weight: sema.MaxPermits}}, sema.Terms{Shared: true, Weight: sema.MaxPermits}, true},
	} {
		if got := compatible(tc.holds, tc.other); got != tc.want {
			t.Errorf("%s: got %v, want %v", tc.name, got, tc.want)
		}
	}
}

func TestEnclosingHoldsAreReadFromEnvironment(t *testing.T) {
	t.Parallel()
	env := map[string]string{}
	first := enclosingHold{"a b/ä", 3, "me@host:1"}
	second := enclosingHold{"%2F", 4, ""}
	for _, mine := range []enclosingHold{first, second} {
		for _, entry := range enclosingHolds(func(key string) string { return env[key] }).variables(mine) {
			key, value, _ := strings.Cut(entry, "=")
			env[key] = value
		}
	}
	for _, tc := range []struct {
		name string
		env  map[string]string
		want holds
	}{
		{"none", nil, nil},
		{"two", env, holds{first, second}},
		{"only the innermost is given", map[string]string{"SEMA_NAME": "a", "SEMA_TOKEN": "7", "SEMA_OWNER": "me"}, holds{{"a", 7, "me"}}},
		{"malformed entries", map[string]string{holdsEnv: "a a/b/c a/1/%zz a/1", "SEMA_TOKEN": "mine"}, nil},
	} {
		t.Run(tc.name, func(t *testing.T) {
			got := enclosingHolds(func(key string) string { return tc.env[key] })
			if len(got) != len(tc.want) {
				t.Fatalf("got %v, want %v", got, tc.want)
			}
			for i := range got {
				if got[i] != tc.want[i] {
					t.Errorf("got %v, want %v", got, tc.want)
				}
			}
		})
	}
}
