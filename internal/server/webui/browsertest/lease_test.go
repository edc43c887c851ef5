package browsertest_test

import (
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/testutil"
)

// The table and the dialog show the TTL and the last renewal of every kind of holder.
func TestLeaseOfEachKindOfHolder(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	granted := time.Now().Add(-3 * day)
	renewed := granted.Add(day)
	tests := []struct {
		name         string
		holder       object
		lease        string
		ttl, renewal string
	}{
		{"renewed", object{"timeout": "72h0m0s", "updatedAt": renewed, "expiresAt": renewed.Add(3 * day)},
			"TTL 3 d · renewed 2 d ago", "3 d", "2 d ago"},
		{"unrenewed", object{"timeout": "96h0m0s", "updatedAt": granted, "expiresAt": granted.Add(4 * day)},
			"TTL 4 d · never renewed", "4 d", "never (acquired 3 d ago)"},
		{"no-ttl", object{"timeout": "0s", "updatedAt": granted, "neverExpires": true},
			"no TTL · never renewed", "none", "never"},
		{"expired", object{"timeout": "1.5s", "updatedAt": renewed, "expiresAt": renewed, "expired": true},
			"TTL 1.5 s · renewed 2 d ago", "1.5 s (expired)", "2 d ago"},
		{"finished", object{"timeout": "30s", "updatedAt": renewed, "expiresAt": granted.Add(7 * day), "finished": true},
			"TTL 30 s · renewed 2 d ago", "30 s (released", "2 d ago"},
	}
	s := scene{status: incident().status}
	for _, tt := range tests {
		maps.Copy(tt.holder, object{"owner": "alice", "holderToken": "1", "createdAt": granted})
		s.semaphores = append(s.semaphores, object{"name": tt.name, "holding": 1, "waiting": 0, "holders": []object{tt.holder}})
	}
	p := open(t, s.serve(t))
	for _, tt := range tests {
		p.shows(row(tt.name), tt.lease)
		p.press(row(tt.name) + " button")
		p.shows(details(tt.name), tt.lease)
		p.press(details(tt.name) + " .danger")
		p.shows("#release-ttl", tt.ttl)
		p.shows("#release-renewal", tt.renewal)
		p.press("#release-cancel")
	}
}

// A renewal appears in the table and in an open dialog, and only for the holder that renewed.
func TestRenewalAppearsWhileDialogIsOpen(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 1, "")
	by := c.client(0)
	var last sema.Info
	for i := range 12 {
		var err error
		last, err = by.WithTerms(sema.Terms{Shared: true}).Acquire(t.Context(), "schema", fmt.Sprint("reader-", i), time.Hour)
		testutil.Must(t, err)
	}
	p := open(t, c.url(0))
	p.shows("#connection", "Live")
	p.press(row("schema") + " button")
	holder := fmt.Sprintf(`.holders [data-key="%d"]`, last.Token)
	p.press(holder + " .danger")
	p.shows("#release-renewal", "never")

	_, err := by.TouchToken(t.Context(), "schema", last.Token)
	testutil.Must(t, err)
	p.until(`/^\d.* ago$/.test(document.getElementById('release-renewal').textContent)`)
	p.shows(holder, "TTL 1 h · renewed ")
	p.shows(".holders li", "reader-0", "never renewed")

	c.all[0].Kill()
	p.shows("#release-renewal", "unknown")
	c.start(0)
	c.leader()
	c.release(c.client(0), "schema", last.Token)
	p.shows("#release-renewal", "no longer held")
}
