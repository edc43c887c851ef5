package httpapi

import (
	"errors"
	"math"
	"strings"
	"testing"
	"time"
)

func TestISODurations(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	for text, want := range map[string]time.Duration{
		// java.time.Duration
		"PT30S": 30 * time.Second, "PT1H30M": 90 * time.Minute, "PT48H": 2 * day, "PT0.000000001S": 1, "PT0S": 0,
		"PT-1M-30S": -90 * time.Second, "PT-0.5S": -500 * time.Millisecond, "pt10m": 10 * time.Minute,
		// .NET's XmlConvert
		"P1DT2H": 26 * time.Hour, "PT0.1000001S": 100_000_100, "-PT30S": -30 * time.Second,
		// Django, pydantic and isodate
		"P0DT00H01M30.500000S": 90500 * time.Millisecond, "P0DT0H0M30.000000S": 30 * time.Second, "P0D": 0, "P1W": 7 * day,
		// Apache Commons Lang
		"P0Y0M0DT0H0M30.000S": 30 * time.Second,

		"PT1.5H": 90 * time.Minute, "P0.5D": 12 * time.Hour, "PT1,5S": 1500 * time.Millisecond, "+PT100S": 100 * time.Second,
		"P106751DT23H47M16.854775807S": math.MaxInt64,
	} {
		var got duration
		if err := got.UnmarshalText([]byte(text)); err != nil || time.Duration(got) != want {
			t.Errorf("%s: got %v, %v, want %v", text, time.Duration(got), err, want)
		}
	}
}

func TestDurationsWithDays(t *testing.T) {
	t.Parallel()
	var got duration
	if err := got.UnmarshalText([]byte("1d12h")); err != nil || time.Duration(got) != 36*time.Hour {
		t.Errorf("got %v, %v, want 36h", time.Duration(got), err)
	}
	for text, want := range map[string]string{"213504d": "292 years", "1day": "a quoted duration"} {
		if _, err := decode[acquireRequest](`{"timeout":"`+text+`"}`, ""); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("timeout %s: got %v, want %q", text, err, want)
		}
	}
}

func TestInvalidISODurations(t *testing.T) {
	t.Parallel()
	for want, texts := range map[isoDurationError][]string{
		errISOSyntax:   {"P", "PT", "P1DT", "PT30", "P30S", "PT1S1M", "PT1M1M", "PT.S", "PT1e3S", "PT30S ", "--PT1S", "PT1D"},
		errISOCalendar: {"P1Y", "P10M", "P0.5M", "P0Y1M0DT30S"},
		errISORange: {
			"P106751DT23H47M16.854775808S", "P10675199DT2H48M5.4775807S", "PT2562047788015215H30M7.999999999S",
			"P213504D", // would wrap around to 25 minutes
			"P30501W", "PT-2562047H-2562047M", "PT-9223372036.854775808S",
		},
	} {
		for _, text := range texts {
			if err := new(duration).UnmarshalText([]byte(text)); !errors.Is(err, want) {
				t.Errorf("%s: got %v, want %v", text, err, want)
			}
			// An escape sequence takes the request through package json.
			for _, text := range []string{text, strings.Replace(text, "P", `\u0050`, 1)} {
				if _, err := decode[acquireRequest](`{"timeout":"`+text+`"}`, ""); err == nil || !strings.Contains(err.Error(), want.want) {
					t.Errorf("timeout %s: got %v, want %v", text, err, want)
				}
			}
		}
	}
}
