package httpapi

import (
	"errors"
	"math"
	"regexp"
	"strings"
	"time"

	"github.com/semanode/sema/internal/lib/text/days"
)

// duration is encoded in Go's syntax, such as "1m30s". It is also decoded with days, such as "1d12h", and from
// ISO 8601, such as "PT1M30S".
type duration time.Duration

func (d duration) MarshalText() ([]byte, error) { return []byte(time.Duration(d).String()), nil }

func (d *duration) UnmarshalText(data []byte) error {
	text := string(data)
	parse := days.ParseDuration
	if unsigned := strings.TrimLeft(text, "+-"); strings.HasPrefix(unsigned, "P") || strings.HasPrefix(unsigned, "p") {
		parse = parseISODuration
	}
	parsed, err := parse(text)
	if errors.Is(err, days.ErrRange) {
		return errISORange
	}
	*d = duration(parsed)
	return err
}

type isoDurationError struct{ want string }

func (e isoDurationError) Error() string { return "want " + e.want }

var (
	errISOSyntax   = isoDurationError{`an ISO 8601 duration, such as "PT30S", "PT10M" or "P1DT12H"`}
	errISOCalendar = isoDurationError{`a duration without years or months, whose length varies; minutes follow a T, as in "PT10M"`}
	errISORange    = isoDurationError{"a duration of less than 292 years"}
)

// isoDuration matches a sign and one number for each of isoUnits. Java puts a sign on each component of a negative
// duration, and ISO 8601 allows a decimal comma.
var isoDuration = regexp.MustCompile(strings.ReplaceAll(
	`^([+-]?)P(?:#Y)?(?:#M)?(?:#W)?(?:#D)?(?:T(?:#H)?(?:#M)?(?:#S)?)?$`, "#", `([+-]?\d+(?:[.,]\d+)?)`))

// isoUnits gives each component of isoDuration as a multiple of a unit of [time.ParseDuration]. Years and months have
// no fixed length.
var isoUnits = [...]struct {
	unit   string
	factor time.Duration
}{{}, {}, {"h", 7 * 24}, {"h", 24}, {"h", 1}, {"m", 1}, {"s", 1}}

// parseISODuration parses an ISO 8601 duration in which a day is 24 hours. Years and months must be zero: some
// libraries always write them, as in "P0Y0M0DT0H0M30.000S".
func parseISODuration(text string) (time.Duration, error) {
	text = strings.ToUpper(text)
	match := isoDuration.FindStringSubmatch(text)
	if match == nil || strings.HasSuffix(text, "P") || strings.HasSuffix(text, "T") {
		return 0, errISOSyntax
	}
	var total time.Duration
	for i, number := range match[2:] {
		if strings.Trim(number, "+-0.,") == "" { // absent or zero
			continue
		}
		u := isoUnits[i]
		if u.factor == 0 {
			return 0, errISOCalendar
		}
		part, err := time.ParseDuration(strings.Replace(number, ",", ".", 1) + u.unit)
		// Limiting the sum of the magnitudes rules out overflow in both directions.
		if err != nil || part == math.MinInt64 || part.Abs() > (math.MaxInt64-total.Abs())/u.factor {
			return 0, errISORange
		}
		total += part * u.factor
	}
	if match[1] == "-" {
		total = -total
	}
	return total, nil
}
