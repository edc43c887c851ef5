package httpapi

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/core/nesting"
	"github.com/semanode/sema/internal/testutil/fuzz"
)

// A header is either rejected as invalid, or gives valid locks within the limits. Encoding those locks gives them again in
// the same order, both on one line and on several.
func FuzzUnderHeader(tf *testing.F) {
	f := fuzz.New(tf, 10_000)
	for _, header := range []string{
		"", "1:a", "7:jobs%2Fa, 8:%C3%A4%2C+b:c,\t,", "18446744073709551615:a",
		"18446744073709551616:a", "0:a", "1:", "a", "1:%", "1:%00", "1:%ff",
		strings.Repeat("1:a,", nesting.MaxLocks+1),
		strings.Repeat("1:"+strings.Repeat("n", sema.MaxNameBytes)+",", nesting.MaxBytes/sema.MaxNameBytes+1),
	} {
		f.Add(header)
	}
	parse := func(lines ...string) (*nesting.List, error) {
		return parseUnder(&http.Request{Header: http.Header{underHeader: lines}})
	}
	f.Fuzz(func(t *testing.T, header string) {
		under, err := parse(header)
		if err != nil {
			if invalid, ok := errors.AsType[*sema.InvalidError](err); !ok || invalid.Field != underHeader {
				t.Fatalf("got %v, want an InvalidError for the header", err)
			}
			return
		}
		locks := under.Locks()
		if len(locks) > nesting.MaxLocks || under.Bytes() > nesting.MaxBytes {
			t.Fatalf("%d locks with %d bytes exceed the limits", len(locks), under.Bytes())
		}
		var items []string
		for _, lock := range slices.Backward(locks) {
			if lock.Token == 0 || sema.ValidateName(lock.Name) != nil {
				t.Fatalf("accepted the invalid lock %#v", lock)
			}
			items = append(items, fmt.Sprintf("%d:%s", lock.Token, url.PathEscape(lock.Name)))
		}
		for _, lines := range [][]string{items, {strings.Join(items, ", ")}} {
			again, err := parse(lines...)
			if err != nil || !slices.Equal(again.Locks(), locks) {
				t.Fatalf("%q gives %v, %v, want %v", lines, again.Locks(), err, locks)
			}
		}
	})
}
