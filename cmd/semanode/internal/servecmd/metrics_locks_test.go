package servecmd

import (
	"maps"
	"strings"
	"testing"

	"github.com/semanode/sema/internal/testutil/fuzz"
)

func TestParseMetricsLocks(t *testing.T) {
	got, err := parseMetricsLocks("a/leader=1, shards/ = 64,tenant=7=0")
	want := map[string]int{"a/leader": 1, "shards/": 64, "tenant=7": 0}
	if err != nil || !maps.Equal(got, want) {
		t.Errorf("got %v, %v, want %v", got, err, want)
	}
	for _, list := range []string{"a", "7", "a=", "a=x", "a=1.5", "a=1,", "a,b=1", "a=1,a=2", "a=99999999999999999999"} {
		if got, err := parseMetricsLocks(list); err == nil {
			t.Errorf("%q: got %v, want an error", list, got)
		}
	}
}

func FuzzParseMetricsLocks(tf *testing.F) {
	f := fuzz.New(tf, 1000)
	f.Add("a/leader=1, shards/=64,tenant=7=0")
	f.Fuzz(func(t *testing.T, list string) {
		locks, err := parseMetricsLocks(list)
		if err == nil && list != "" && len(locks) != strings.Count(list, ",")+1 {
			t.Errorf("%q: got %v, want one name per item", list, locks)
		}
	})
}
