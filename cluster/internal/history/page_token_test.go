package history

import (
	"errors"
	"math"
	"testing"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/testutil/fuzz"
)

// Every key survives as a page token. Any other text, except the empty one of the first page, is rejected as invalid.
func FuzzPageToken(tf *testing.F) {
	f := fuzz.New(tf, 10_000)
	for _, k := range []key{{}, {-1, 2, 3}, {math.MaxInt64, math.MaxUint64, math.MaxUint64}} {
		f.Add(k.String(), k.end, k.token, k.part)
	}
	for _, text := range []string{"", "1.2", "1.2.3.4", "+1.02. 3", "1.-2.3", "9223372036854775808.0.0"} {
		f.Add(text, int64(1), uint64(2), uint64(3))
	}
	f.Fuzz(func(t *testing.T, text string, end int64, token, part uint64) {
		want := key{end, token, part}
		if got, err := parseKey(want.String()); err != nil || got != want {
			t.Errorf("the token of %#v gives %#v, %v", want, got, err)
		}
		got, err := parseKey(text)
		if err != nil {
			if invalid, ok := errors.AsType[*sema.InvalidError](err); !ok || invalid.Field != "page_token" {
				t.Errorf("got %v, want an InvalidError for the page token", err)
			}
			return
		}
		if text != "" && got.String() != text {
			t.Errorf("accepted %q as %q", text, got)
		}
	})
}
