package days

import (
	"errors"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema/internal/testutil/fuzz"
)

func TestParseDuration(t *testing.T) {
	const day = 24 * time.Hour
	for text, want := range map[string]time.Duration{
		"7d": 7 * day, "1d12h": 36 * time.Hour, "12h1d": 36 * time.Hour, "1d1d": 2 * day, "1.5d": 36 * time.Hour, ".5d": day / 2,
		"0d": 0, "0": 0, "+1d": day, "-1d1s": -day - time.Second, "1d500ms": day + time.Second/2,
		"106751d23h47m16.854775807s": math.MaxInt64,
	} {
		if got, err := ParseDuration(text); err != nil || got != want {
			t.Errorf("%q: got %v, %v, want %v", text, got, err, want)
		}
	}
	for want, texts := range map[error][]string{
		ErrSyntax: {"", "d", ".d", "7", "1d12", "1D", "1 d", "1day", "1dd", "1ds", "1d-1h", "--1d", "1e3d", "1w", "1.2.3d"},
		ErrRange: {
			"106751d23h47m16.854775808s", "106752d", "-106752d", "100000d100000d", "99999999999999999999d", "2562048h",
			"213504d", // would wrap around to 25 minutes
		},
	} {
		for _, text := range texts {
			if got, err := ParseDuration(text); !errors.Is(err, want) {
				t.Errorf("%q: got %v, %v, want %v", text, got, err, want)
			}
		}
	}
}

// Text without days means what it does to package time.
func FuzzParseDuration(tf *testing.F) {
	f := fuzz.New(tf, 20_000)
	for _, text := range []string{"1h30m", "-9223372036.854775808s", "1µs", "1.h", "-0", "1", "1d"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		got, err := ParseDuration(text)
		want, wantErr := time.ParseDuration(text)
		if !strings.Contains(text, "d") && (got != want || (err == nil) != (wantErr == nil)) {
			t.Errorf("%q: got %v, %v, want %v, %v", text, got, err, want, wantErr)
		}
		if got != 0 && (got < 0) != strings.HasPrefix(text, "-") {
			t.Errorf("%q: got %v, which has the wrong sign", text, got)
		}
	})
}
