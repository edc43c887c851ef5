package period

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

const day = 24 * time.Hour

// A period is the meaning of a time that a user typed. It is as long as the smallest unit in the text: 02:14 is a
// whole minute.
type period struct {
	from, to time.Time // both inclusive
	note     string    // explains a choice that the user may not expect
	pinned   string    // a calendar time with its date and zone
}

func periodOf(from time.Time, length time.Duration) period {
	return period{from: from, to: from.Add(length - 1)}
}

var errSyntax = errors.New(`a time such as 02:14, "yesterday 02:14", "2026-12-24 02:14 UTC" or "2h ago"`)

// parse interprets text in the time zone of now, unless text names another. Its errors describe what is expected.
// If text ends a range, start is the start of that range.
func parse(text string, now, start time.Time) (period, error) {
	text = strings.Join(strings.Fields(text), " ")
	if strings.EqualFold(text, "now") {
		return periodOf(now, 1), nil
	}
	if p, ok := parseUnix(text); ok {
		return p, nil
	}
	if age, ok := parseAge(text); ok {
		return periodOf(now.Add(-age), 1), nil
	}
	return parseCalendar(text, now, start)
}

var unixPattern = regexp.MustCompile(`^@?(\d{9,10})(?:\.(\d{1,9})|(\d{3}))?$`)

// parseUnix parses Unix seconds or milliseconds.
func parseUnix(text string) (period, bool) {
	m := unixPattern.FindStringSubmatch(text)
	if m == nil {
		return period{}, false
	}
	seconds, _ := strconv.ParseInt(m[1], 10, 64) // the pattern rules out errors
	offset, unit := parseFraction(m[2] + m[3])
	return periodOf(time.Unix(seconds, 0).Add(offset), unit), true
}

// parseFraction returns the value of up to nine decimal places of a second, and the unit of the last.
func parseFraction(digits string) (value, unit time.Duration) {
	unit = time.Second
	for _, digit := range digits {
		unit /= 10
		value += time.Duration(digit-'0') * unit
	}
	return value, unit
}

var (
	agePattern = regexp.MustCompile(`^(\d+(?:\.\d+)?) ?([a-z]+) ?`)
	ageUnits   = map[string]time.Duration{
		"ms": time.Millisecond, "s": time.Second, "sec": time.Second, "second": time.Second,
		"m": time.Minute, "min": time.Minute, "minute": time.Minute,
		"h": time.Hour, "hr": time.Hour, "hour": time.Hour, "d": day, "day": day, "w": 7 * day, "week": 7 * day,
	}
)

// parseAge parses a time before now, such as "2d", "1h30m" or "5 minutes ago". A day is 24 hours.
func parseAge(text string) (age time.Duration, ok bool) {
	const maxAge = 50 * 365 * day
	text = strings.TrimPrefix(strings.TrimSuffix(strings.ToLower(text), " ago"), "-")
	for {
		m := agePattern.FindStringSubmatch(text)
		if m == nil {
			return 0, false
		}
		n, err := strconv.ParseFloat(m[1], 64)
		unit := cmp.Or(ageUnits[m[2]], ageUnits[strings.TrimSuffix(m[2], "s")])
		if err != nil || unit == 0 || n*float64(unit) > float64(maxAge-age) {
			return 0, false
		}
		age += time.Duration(n * float64(unit))
		if text = text[len(m[0]):]; text == "" {
			return age, true
		}
	}
}

// calendarPattern matches a date, a time of day and a zone, each of which is optional.
var calendarPattern = regexp.MustCompile(`(?i)^(\d{4}[-/]\d\d?[-/]\d\d?|[a-z]+day)?(?:(?:^|T|,? (?:at )?)` +
	`(\d\d?)(?::(\d\d)(?::(\d\d)(?:[.,](\d{1,9}))?)?)?(?: ?([ap]m)\b)?)? ?([a-z+-].*)?$`)

// parseCalendar parses a date, a time of day or both. A time without a date is its most recent occurrence, or the
// next one if that would end before start.
//
// Until it is resolved, a wall-clock time is represented as a time in UTC with the same date and time of day.
func parseCalendar(text string, now, start time.Time) (period, error) {
	m := calendarPattern.FindStringSubmatch(text)
	if m == nil {
		return period{}, errSyntax
	}
	if m[1] == "" && m[2] == "" {
		return period{}, errSyntax
	}
	z, err := parseZone(m[7], now.Location())
	if err != nil {
		return period{}, err
	}
	now = now.In(z.Location)
	date, err := parseDate(m[1], now)
	if err != nil {
		return period{}, err
	}
	if m[2] == "" {
		from := z.startOfDay(date)
		p := periodOf(from, z.startOfDay(date.Add(day)).Sub(from))
		p.pinned = date.Format("2006-01-02 ") + z.String()
		if !strings.Contains(z.String(), "/") {
			p.pinned = from.Format("2006-01-02 -07:00") // only a name conveys a day of 23 or 25 hours
		}
		return p, z.check(from)
	}
	clock, unit, err := parseClock(m[2], m[3], m[4], m[5], m[6])
	if err != nil {
		return period{}, err
	}
	wall := date.Add(clock)
	if m[1] == "" && z.isAhead(wall, now) {
		wall = wall.Add(-day)
	}
	from, note, err := z.resolve(wall, now)
	if m[1] == "" && wall.Before(wallClock(start.In(z.Location))) && !from.Add(unit).After(start) {
		from, note, err = z.resolve(wall.Add(day), now)
	}
	p := periodOf(from, unit)
	layout := map[time.Duration]string{time.Hour: "3pm ", time.Minute: "15:04", time.Second: "15:04:05"}[unit]
	p.note = note
	p.pinned = from.Format("2006-01-02 " + cmp.Or(layout, "15:04:05."+strings.Repeat("0", len(m[5]))) + "-07:00")
	return p, err
}

// wallClock returns the wall-clock time of t.
func wallClock(t time.Time) time.Time {
	_, offset := t.Zone()
	return t.UTC().Add(time.Duration(offset) * time.Second)
}

// parseDate returns the wall-clock time at which a day starts. A weekday is its most recent occurrence before today.
func parseDate(text string, now time.Time) (time.Time, error) {
	today := wallClock(now).Truncate(day)
	switch text = strings.ToLower(text); text {
	case "", "today":
		return today, nil
	case "yesterday":
		return today.Add(-day), nil
	}
	for ago := 1; ago <= 7; ago++ {
		if date := today.AddDate(0, 0, -ago); strings.EqualFold(text, date.Weekday().String()) {
			return date, nil
		}
	}
	date, err := time.Parse("2006-1-2", strings.ReplaceAll(text, "/", "-"))
	if err != nil {
		return time.Time{}, errors.New("a valid date, such as 2026-12-24, yesterday or monday")
	}
	return date, nil
}

// parseClock returns the time since midnight, and the smallest unit that was given.
func parseClock(hours, minutes, seconds, fraction, half string) (clock, unit time.Duration, err error) {
	h := number(hours)
	m := number(minutes)
	s := number(seconds)
	switch {
	case minutes == "" && half == "":
		return 0, 0, errSyntax
	case h > 23, m > 59, s > 59, half != "" && (h < 1 || h > 12):
		return 0, 0, errors.New("a time of day from 00:00 to 23:59:59")
	case strings.EqualFold(half, "am"):
		h %= 12
	case strings.EqualFold(half, "pm"):
		h = h%12 + 12
	}
	clock, unit = parseFraction(fraction)
	if minutes == "" {
		unit = time.Hour
	} else if seconds == "" {
		unit = time.Minute
	}
	return clock + time.Duration(h*3600+m*60+s)*time.Second, unit, nil
}

// number returns the value of a few digits, or 0 if there are none.
func number(digits string) int {
	n, _ := strconv.Atoi(digits)
	return n
}

// A zone is the time zone in which a wall-clock time is interpreted.
type zone struct {
	*time.Location
	abbreviation string // if not empty, the abbreviation that must apply at that time, such as CEST
}

var (
	offsetPattern       = regexp.MustCompile(`(?i)^(?:utc|gmt)?([+-])(\d\d?)(?::?([0-5]\d))?(?: [a-z]{3,5})?$`)
	abbreviationPattern = regexp.MustCompile(`(?i)^[a-z]{3,5}$`)
	errZone             = errors.New("a time zone such as UTC, +01:00 or Europe/Berlin after the time")
)

// parseZone accepts an abbreviation only for the local zone, because many of them have several meanings.
func parseZone(text string, local *time.Location) (zone, error) {
	switch m := offsetPattern.FindStringSubmatch(text); {
	case text == "":
		return zone{Location: local}, nil
	case slices.Contains([]string{"Z", "UTC", "GMT"}, strings.ToUpper(text)):
		return zone{Location: time.UTC}, nil
	case m != nil && number(m[2]) <= 14:
		return zone{Location: time.FixedZone("", number(m[1]+"1")*(number(m[2])*3600+number(m[3])*60))}, nil
	case abbreviationPattern.MatchString(text):
		return zone{local, text}, nil
	case strings.Contains(text, "/"):
		if loc, err := time.LoadLocation(text); err == nil {
			return zone{Location: loc}, nil
		}
	}
	return zone{}, errZone
}

// check returns an error if the zone's abbreviation does not apply at t.
func (z zone) check(t time.Time) error {
	if name, _ := t.Zone(); z.abbreviation != "" && !strings.EqualFold(name, z.abbreviation) {
		return fmt.Errorf("%w; the local zone at that time is %s", errZone, name)
	}
	return nil
}

// instants returns the times at which the zone's clocks show wall, in order. There are none if the clocks skip it for
// daylight saving time, and two if they repeat it.
func (z zone) instants(wall time.Time) (all []time.Time) {
	for _, near := range []time.Time{wall.Add(-day), wall.Add(day)} {
		_, offset := near.In(z.Location).Zone()
		t := wall.Add(-time.Duration(offset) * time.Second).In(z.Location)
		if wallClock(t).Equal(wall) && !slices.ContainsFunc(all, t.Equal) {
			all = append(all, t)
		}
	}
	return all
}

// isAhead reports whether the zone's clocks have not reached wall yet.
func (z zone) isAhead(wall, now time.Time) bool {
	if all := z.instants(wall); len(all) > 0 {
		return all[0].After(now)
	}
	return wall.After(wallClock(now))
}

// resolve returns the time at which the zone's clocks show wall. If they have shown it twice, it returns the second
// time and a note.
func (z zone) resolve(wall, now time.Time) (t time.Time, note string, err error) {
	all := z.instants(wall)
	if len(all) == 0 {
		return t, "", fmt.Errorf("a time that exists: the clocks skipped %s for daylight saving time", wall.Format("2006-01-02 15:04"))
	}
	first, last := all[0], all[len(all)-1]
	switch {
	case z.check(first) != nil:
		return last, "", z.check(last)
	case len(all) == 1, z.check(last) != nil, last.After(now):
		return first, "", nil
	}
	return last, fmt.Sprintf("The clocks showed %s twice. This is the second time; for the first, use %s.",
		wall.Format("15:04"), first.Format("2006-01-02T15:04Z07:00")), nil
}

// startOfDay returns the first instant of a date. In some zones, daylight saving time skips midnight.
func (z zone) startOfDay(date time.Time) time.Time {
	if all := z.instants(date); len(all) > 0 {
		return all[0]
	}
	_, change := date.Add(-day).In(z.Location).ZoneBounds()
	return change
}
