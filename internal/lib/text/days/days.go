// Package days parses durations that may contain days.
package days

import (
	"errors"
	"math"
	"regexp"
	"strings"
	"time"
)

// Errors returned by [ParseDuration].
var (
	ErrSyntax = errors.New("want a duration with units, such as 500ms, 90s, 1h30m or 7d")
	ErrRange  = errors.New("want a duration of less than 292 years")
)

var (
	wellFormed = regexp.MustCompile(`^[+-]?((\d+\.?\d*|\.\d+)([dhms]|[mnuµμ]s))+$`)
	dayCount   = regexp.MustCompile(`([\d.]+)d`)
)

// ParseDuration is like [time.ParseDuration], but also accepts the unit "d", which is always 24 hours.
func ParseDuration(text string) (time.Duration, error) {
	// Parse each day as one hour, and then add its other 23 hours.
	total, err := time.ParseDuration(strings.ReplaceAll(text, "d", "h"))
	switch {
	case err != nil && wellFormed.MatchString(text):
		return 0, ErrRange
	case err != nil:
		return 0, ErrSyntax
	}
	for _, match := range dayCount.FindAllStringSubmatch(text, -1) {
		hours, err := time.ParseDuration(match[1] + "h")
		if err != nil || hours > (math.MaxInt64-total.Abs())/23 {
			return 0, ErrRange
		}
		if text[0] == '-' {
			hours = -hours
		}
		total += 23 * hours
	}
	return total, nil
}
