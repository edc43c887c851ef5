package suggest

import (
	"strings"
	"testing"
)

func TestNearest(t *testing.T) {
	t.Parallel()
	names := []string{"holds", "names", "name", strings.Repeat("x", 100)}
	for _, tc := range []struct {
		word       string
		maxChanges int
		want       int
	}{
		{"hodls", 2, 0},
		{"hodls", 1, -1},
		{"name", 4, 2},
		{"nam", 2, 2},
		{"namex", 1, 1}, // "name" is as similar, and comes later
		{"", 5, 2},
		{strings.Repeat("x", 100), 5, -1}, // too long to be compared
	} {
		if got := Nearest(tc.word, names, tc.maxChanges); got != tc.want {
			t.Errorf("Nearest(%.20q, names, %d) is %d, want %d", tc.word, tc.maxChanges, got, tc.want)
		}
	}
}

func TestDistance(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		a, b string
		want int
	}{{"", "", 0}, {"", "abc", 3}, {"abc", "", 3}, {"abc", "abc", 0}, {"abc", "abd", 1}, {"abc", "xabc", 1}, {"kitten", "sitting", 3}} {
		if got := distance(tc.a, tc.b); got != tc.want {
			t.Errorf("from %q to %q: %d, want %d", tc.a, tc.b, got, tc.want)
		}
	}
}
