package httpapi

import (
	"strings"
	"testing"
	"time"
)

func TestHistoryListsAndRanksLocks(t *testing.T) {
	inBubble(t, Config{}, func(h *harness) {
		first := h.want(200, "POST", "/v1/acquire", `{"name": "a", "owner": "me", "also": [{"name": "ab", "permits": 4}]}`)
		time.Sleep(10 * time.Second)
		h.want(200, "POST", "/v1/release", lockOf(first, "a", ""))
		time.Sleep(10 * time.Second)
		h.want(200, "POST", "/v1/acquire", `{"name": "ab", "owner": "you"}`)
		time.Sleep(5 * time.Second)

		record := `"records":[{"parts":[{"name":"a"},{"name":"ab","permits":4}],"token":"` + first.str("token") +
			`","owner":"me","waited":"0s","grantedAt":"2000-01-01T00:00:00Z","duration":"10s","end":"released"}]`
		page := h.want(200, "GET", "/v1/history?pageSize=1", "")
		h.contains(page, `"duration":"5s","end":"held"}]`)
		for _, query := range []string{"at=2000-01-01T01:00:05%2B01:00", "until=2000-01-01T00:00:15Z", "token=" + first.str("token"),
			"owner=m", "prefix=a&exact=true", "prefix=a&exact&stale", "pageToken=" + page.str("next")} {
			h.contains(h.want(200, "GET", "/v1/history?"+query, ""), record)
		}
		for _, query := range []string{"at=2000-01-01T00:00:15Z", "owner=me&since=2000-01-01T00:00:15Z"} {
			h.contains(h.want(200, "GET", "/v1/history?"+query, ""),
				`{"records":[],"summaries":[],"coverage":{"node":"fake","gaps":[],"rules":[]}}`)
		}
		h.contains(h.want(200, "GET", "/v1/history/top?by=held&pageSize=1", ""),
			`"names":[{"name":"ab","locks":2,"expired":0,"waited":"0s","held":"15s"}]`)
		h.contains(h.want(200, "GET", "/v1/deadlocks?prefix=a", ""), `{"deadlocks":[]}`)
	})
}

func TestHistoryRejectsInvalidQueries(t *testing.T) {
	inBubble(t, Config{}, func(h *harness) {
		for query, want := range map[string]string{
			"?at=02:14":                     "RFC 3339",
			"?at=2000-01-01T01:00:00+01:00": "%2B",
			"?at=9999-01-01T00:00:00Z":      "1970 to 2200",
			"?exact=yes":                    "true or false",
			"?exact":                        "a name",
			"?pageSize=1001":                "to 1000",
			"/top?by=size":                  "waited, held or expired",
			"?pageToken=" + strings.Repeat("x", 3000):                "previous page",
			"?at=2000-01-01T00:00:00Z&since=2000-01-01T00:00:00Z":    "either at",
			"?until=2000-01-01T00:00:00Z&since=2000-01-02T00:00:00Z": "at or after since",
		} {
			h.contains(h.want(400, "GET", "/v1/history"+query, ""), want)
		}
		if n := len(h.node.Requests()); n != 0 {
			h.t.Errorf("%d invalid requests reached the node", n)
		}
	})
}
