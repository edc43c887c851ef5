// Package period interprets times as people type them, such as "yesterday 02:14" or "2h ago". The CLI and the web UI
// both use it, so that a text selects the same locks in either.
package period

import (
	"cmp"
	"errors"
	"regexp"
	"time"
)

// maxClockSkew is how far the cluster's clocks may be ahead before a time is rejected as being in the future.
const maxClockSkew = time.Minute

// A Range is the time that a query covers.
type Range struct {
	From   time.Time         `json:"from,omitzero"`   // zero if the range has no start
	To     time.Time         `json:"to,omitzero"`     // inclusive; zero if the range has no end
	Notes  []string          `json:"notes,omitempty"` // on choices that the user may not expect
	Pinned map[string]string `json:"pinned"`          // texts that mean the same on any day and in any zone
}

// Resolve interprets the texts named "at", "since" and "until", in the time zone of now unless they name another. For
// each invalid text, it calls reject with a description of what is expected, such as "a valid date".
//
// Only until may be in the future. Without a date, it never precedes since: at noon, 11:00 to 14:00 ends today.
func Resolve(texts map[string]string, now time.Time, reject func(name string, want error)) Range {
	r := Range{Pinned: map[string]string{}}
	for _, name := range []string{"since", "until", "at"} {
		text, ok := texts[name]
		if !ok {
			continue
		}
		p, err := parse(text, now, r.From)
		switch {
		case err != nil:
			reject(name, err)
		case name != "until" && p.from.After(now.Add(maxClockSkew)):
			reject(name, errors.New("a time in the past, but this is "+p.from.In(now.Location()).Format("2006-01-02 15:04:05 MST")))
		case name == "until" && p.to.Before(r.From):
			reject(name, errors.New("a time at or after since"))
		case name == "since":
			r.From = p.from.UTC()
		case name == "until":
			r.To = p.to.UTC()
		default:
			r.From, r.To = p.from.UTC(), p.to.UTC()
		}
		r.Pinned[name] = cmp.Or(p.pinned, text)
		if p.note != "" {
			r.Notes = append(r.Notes, p.note)
		}
	}
	return r
}

// wordPattern matches the words of dates and times of day, including some that parse rejects, such as 25:00 and PST.
var wordPattern = regexp.MustCompile(`^(?:(?i:\d\d?(?::\d\d?\b.*|(?:[:.]\d\d)?[ap]m)|[ap]\.?m\.?|at|noon|midnight|utc|gmt|[cew]es?t|[ecmp][sd]t|` +
	`(?:to|yester|mon|tues|wednes|thurs|fri|satur|sun)day)|\d{1,4}(?:[.h]\d\d)?|\d{4}-\d\d-\d\d|\+\d[\d:]*|[A-Z]{2}D?T|(?:[CEW]E|A[CEKW]|NZ|SA)ST|MSK|` +
	`(?:Africa|America|Asia|Australia|Europe|Pacific)/.+)$`)

// Continues reports whether word is likely to be the next word of the time that starts with text.
func Continues(text, word string, now time.Time) bool {
	_, isAge := parseAge(text)
	_, err := parse(text+" "+word, now, time.Time{})
	if word != "" && err == nil {
		return true
	}
	return !isAge && wordPattern.MatchString(word)
}
