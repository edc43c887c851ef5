package historycmd

import (
	"time"

	"github.com/semanode/sema"
)

// shortLayout returns the shortest layout that identifies all times of h for a reader at now. It has a date only if
// a time is not today, a year only if a month could be mistaken, and a zone only if the offset has changed since.
func shortLayout(h sema.History, now time.Time) string {
	var times []time.Time
	for _, record := range h.Records {
		times = append(times, record.GrantedAt)
		if !record.BlockedUntil.IsZero() {
			times = append(times, record.BlockedUntil)
		}
	}
	for _, summary := range h.Summaries {
		times = append(times, summary.From, summary.To)
	}

	var otherDay, distant, otherOffset bool
	_, offsetNow := now.Zone()
	for _, t := range times {
		t = t.In(now.Location())
		_, offset := t.Zone()
		otherDay = otherDay || t.Format(time.DateOnly) != now.Format(time.DateOnly)
		distant = distant || t.Before(now.AddDate(0, -6, 0))
		otherOffset = otherOffset || offset != offsetNow
	}

	layout := time.TimeOnly
	switch {
	case distant:
		layout = time.DateTime
	case otherDay:
		layout = "Jan 02 " + time.TimeOnly
	}
	if otherOffset {
		layout += " MST"
	}
	return layout
}
