package period

import (
	"strings"
	"testing"
	"time"
	_ "time/tzdata"

	"github.com/semanode/sema/internal/testutil/fuzz"
)

func timeIn(t testing.TB, zone, text string) time.Time {
	t.Helper()
	loc, err := time.LoadLocation(zone)
	if err != nil {
		t.Fatal(err)
	}
	at, err := time.Parse(time.RFC3339Nano, text)
	if err != nil {
		t.Fatal(err)
	}
	return at.In(loc)
}

// resolve resolves pairs of names and texts.
func resolve(now time.Time, pairs ...string) (r Range, err error) {
	texts := map[string]string{}
	for i := 0; i < len(pairs); i += 2 {
		texts[pairs[i]] = pairs[i+1]
	}
	r = Resolve(texts, now, func(_ string, want error) { err = want })
	return r, err
}

func TestResolveAt(t *testing.T) {
	const (
		berlin = "Europe/Berlin"
		winter = "2026-12-26T09:00:00+01:00" // a Saturday
		spring = "2026-03-29T09:00:00+02:00" // the clocks skipped from 02:00 to 03:00
		autumn = "2026-10-25T09:00:00+01:00" // the clocks went back from 03:00 to 02:00
	)
	for _, tt := range []struct {
		zone, now, text string
		from            string // in UTC, or a part of the error
		length          time.Duration
		note            string
	}{
		{berlin, winter, "02:14", "2026-12-26T01:14:00Z", time.Minute, ""},
		{berlin, winter, "9:00", "2026-12-26T08:00:00Z", time.Minute, ""},
		{berlin, winter, "09:01", "2026-12-25T08:01:00Z", time.Minute, ""},
		{berlin, winter, "08:30 UTC", "2026-12-25T08:30:00Z", time.Minute, ""},
		{berlin, winter, "02:14:07", "2026-12-26T01:14:07Z", time.Second, ""},
		{berlin, winter, "12:05am", "2026-12-25T23:05:00Z", time.Minute, ""},
		{berlin, winter, "2 PM", "2026-12-25T13:00:00Z", time.Hour, ""},
		{berlin, winter, " Yesterday  at 02:14", "2026-12-25T01:14:00Z", time.Minute, ""},
		{berlin, winter, "saturday 02:14", "2026-12-19T01:14:00Z", time.Minute, ""},
		{berlin, winter, "yesterday", "2026-12-24T23:00:00Z", day, ""},
		{berlin, winter, "2026-12-24 02:14", "2026-12-24T01:14:00Z", time.Minute, ""},
		{berlin, winter, "2026/12/24 02:14:03 CET", "2026-12-24T01:14:03Z", time.Second, ""},
		{berlin, winter, "2026-12-24 02:14:03 +0100 CET", "2026-12-24T01:14:03Z", time.Second, ""},
		{berlin, winter, "2026-12-24T02:14:03.25Z", "2026-12-24T02:14:03.25Z", 10 * time.Millisecond, ""},
		{berlin, winter, "2026-12-24T02:14:03-03:30", "2026-12-24T05:44:03Z", time.Second, ""},
		{berlin, winter, "2026-12-24 02:14 UTC+2", "2026-12-24T00:14:00Z", time.Minute, ""},
		{berlin, winter, "2026-12-24 02:14 Asia/Tokyo", "2026-12-23T17:14:00Z", time.Minute, ""},
		{berlin, winter, "2026-12-24 02:14 America/New_York", "2026-12-24T07:14:00Z", time.Minute, ""},
		{berlin, winter, "2026-12-24 UTC", "2026-12-24T00:00:00Z", day, ""},
		{berlin, winter, "now", "2026-12-26T08:00:00Z", 1, ""},
		{berlin, winter, "2h ago", "2026-12-26T06:00:00Z", 1, ""},
		{berlin, winter, "1 hour 30 mins ago", "2026-12-26T06:30:00Z", 1, ""},
		{berlin, winter, "2d", "2026-12-24T08:00:00Z", 1, ""},
		{berlin, winter, "-1.5h", "2026-12-26T06:30:00Z", 1, ""},
		{berlin, winter, "1798078440", "2026-12-24T02:14:00Z", time.Second, ""},
		{berlin, winter, "1798078440250", "2026-12-24T02:14:00.25Z", time.Millisecond, ""},

		{berlin, spring, "02:14", "skipped 2026-03-29 02:14", 0, ""},
		{berlin, spring, "today", "2026-03-28T23:00:00Z", 23 * time.Hour, ""},
		{berlin, spring, "yesterday 09:00", "2026-03-28T08:00:00Z", time.Minute, ""},
		{berlin, "2026-03-29T01:00:00+01:00", "02:14", "2026-03-28T01:14:00Z", time.Minute, ""},
		{berlin, autumn, "02:14", "2026-10-25T01:14:00Z", time.Minute, "2026-10-25T02:14+02:00"},
		{berlin, autumn, "2026-10-25T02:14+02:00", "2026-10-25T00:14:00Z", time.Minute, ""},
		{berlin, autumn, "02:14 CEST", "2026-10-25T00:14:00Z", time.Minute, ""},
		{berlin, autumn, "02:14 CET", "2026-10-25T01:14:00Z", time.Minute, ""},
		{berlin, autumn, "today", "2026-10-24T22:00:00Z", 25 * time.Hour, ""},
		{berlin, "2026-10-25T02:05:00+01:00", "02:14", "2026-10-25T00:14:00Z", time.Minute, ""},
		{"America/Sao_Paulo", winter, "2018-11-04", "2018-11-04T03:00:00Z", 23 * time.Hour, ""}, // no midnight

		{berlin, winter, "", "a time such as", 0, ""},
		{berlin, winter, "today 09:02", "a time in the past", 0, ""},
		{berlin, winter, "14", "a time such as", 0, ""},
		{berlin, winter, "12/24/2026", "a time such as", 0, ""},
		{berlin, winter, "99999999999d", "a time such as", 0, ""},
		{berlin, winter, "24:00", "a time of day", 0, ""},
		{berlin, winter, "13pm", "a time of day", 0, ""},
		{berlin, winter, "2026-02-30", "a valid date", 0, ""},
		{berlin, winter, "02:14 PST", "the local zone at that time is CET", 0, ""},
		{berlin, winter, "02:14 Mars/Olympus", "a time zone", 0, ""},
	} {
		p, err := resolve(timeIn(t, tt.zone, tt.now), "at", tt.text)
		if tt.length == 0 {
			if err == nil || !strings.Contains(err.Error(), tt.from) {
				t.Errorf("%q at %s: got %v, %v; want an error with %q", tt.text, tt.now, p, err, tt.from)
			}
			continue
		}
		note := strings.Join(p.Notes, "")
		from := p.From.UTC().Format(time.RFC3339Nano)
		length := p.To.Sub(p.From) + 1
		unexpectedNote := tt.note == "" && note != ""
		if err != nil || from != tt.from || length != tt.length || !strings.Contains(note, tt.note) || unexpectedNote {
			t.Errorf("%q at %s: got %s for %v, %q, %v; want %s for %v, %q",
				tt.text, tt.now, from, length, note, err, tt.from, tt.length, tt.note)
		}
		if _, isAge := parseAge(tt.text); isAge || tt.text == "now" {
			continue // these stay relative
		}
		later := timeIn(t, "America/Lima", "2027-06-01T00:00:00Z")
		if again, err := resolve(later, "at", p.Pinned["at"]); err != nil || !again.From.Equal(p.From) || !again.To.Equal(p.To) {
			t.Errorf("%q at %s is pinned as %q, which means %v, %v", tt.text, tt.now, p.Pinned, again, err)
		}
	}
}

func TestUntilFollowsSince(t *testing.T) {
	for _, tt := range []struct{ now, since, until, want string }{
		{"2026-12-26T12:00:00+01:00", "11:00", "14:00", "2026-12-26 14:00+01:00"},
		{"2026-12-26T15:00:00+01:00", "11:00", "14:00", "2026-12-26 14:00+01:00"},
		{"2026-12-26T10:00:00+01:00", "11:00", "14:00", "2026-12-25 14:00+01:00"},
		{"2026-12-26T12:00:00+01:00", "today", "2pm", "2026-12-26 2pm +01:00"},
		{"2026-12-26T12:00:00+01:00", "11:00", "13:00 UTC", "2026-12-26 13:00+00:00"},
		{"2026-12-26T12:00:00+01:00", "11:00:30", "11:00", "2026-12-26 11:00+01:00"},
		{"2026-12-26T12:00:00+01:00", "3d", "14:00", "2026-12-25 14:00+01:00"},
		{"2026-12-26T12:00:00+01:00", "23:00", "01:00", "2026-12-26 01:00+01:00"},
		{"2026-12-26T00:30:00+01:00", "23:00", "01:00", "2026-12-26 01:00+01:00"},
		{"2026-12-26T23:30:00+01:00", "23:00", "01:00", "2026-12-27 01:00+01:00"},
		{"2026-12-26T12:00:00+01:00", "11:00", "yesterday 14:00", "at or after since"},
		{"2026-10-25T09:00:00+01:00", "02:50 CEST", "02:10", "2026-10-25 02:10+01:00"}, // the clocks went back in between
		{"2026-03-29T09:00:00+02:00", "01:00", "02:30", "skipped"},
		{"2026-03-30T01:30:00+02:00", "01:00", "02:30", "2026-03-30 02:30+02:00"}, // skipped on the day before
	} {
		end, err := resolve(timeIn(t, "Europe/Berlin", tt.now), "since", tt.since, "until", tt.until)
		wrongTime := err == nil && end.Pinned["until"] != tt.want
		wrongError := err != nil && !strings.Contains(err.Error(), tt.want)
		if wrongTime || wrongError {
			t.Errorf("%+v: got %q, %v", tt, end.Pinned, err)
		}
	}
}

func FuzzParse(tf *testing.F) {
	f := fuzz.New(tf, 20_000)
	for _, text := range []string{"02:14", "yesterday 2:14pm CET", "2026-12-24T02:14:03.25+01:00", "1h30m ago", "@1798078440.5"} {
		f.Add(text)
	}
	now := timeIn(f, "Europe/Berlin", "2026-10-25T08:00:00Z")
	f.Fuzz(func(t *testing.T, text string) {
		if p, err := resolve(now, "at", text); err == nil && (p.To.Before(p.From) || p.To.Sub(p.From) > 25*time.Hour) {
			t.Errorf("%q is read as %v to %v", text, p.From, p.To)
		}
	})
}
