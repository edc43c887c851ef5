package webui

import (
	"net/http/httptest"
	"strings"
	"testing"
	"time"
	_ "time/tzdata"
)

func TestServePeriod(t *testing.T) {
	now := time.Date(2026, 12, 26, 11, 0, 0, 0, time.UTC)
	for query, want := range map[string]string{
		"zone=Europe/Berlin&at=2:14am":               `{"from":"2026-12-26T01:14:00Z","to":"2026-12-26T01:14:59.999999999Z","pinned":{"at":"2026-12-26 02:14+01:00"}}`,
		"zone=Europe/Berlin&at=today":                `"to":"2026-12-26T22:59:59.999999999Z","pinned":{"at":"2026-12-26 Europe/Berlin"}}`,
		"zone=Europe/Berlin&since=11:00&until=14:00": `{"from":"2026-12-26T10:00:00Z","to":"2026-12-26T13:00:59.999999999Z"`,
		"zone=UTC&since=2h":                          `{"from":"2026-12-26T09:00:00Z","pinned":{"since":"2h"}}`,
		"zone=Mars/Olympus&offset=-210&since=02:14":  `{"from":"2026-12-26T05:44:00Z","notes":["The server does not know your time zone, and assumes UTC-03:30 on every date."]`,
		"offset=60&since=02:14":                      `assumes UTC+01:00`,
		"zone=UTC&at=2027-01-01":                     `Enter a time in the past`,
		"zone=UTC&since=1h&until=2h":                 `Enter a time at or after since`,
		"at=" + strings.Repeat("1s", maxPeriodQuery): `too long`,
	} {
		w := httptest.NewRecorder()
		servePeriod(w, httptest.NewRequest("GET", "/page/period?"+query, nil), now)
		if !strings.Contains(w.Body.String(), want) {
			t.Errorf("%s: got %s, want %s", query, w.Body, want)
		}
	}
}
