package lockcmd

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cmd/semanode/internal/output"
)

func TestOutputMarksLockWithoutTTL(t *testing.T) {
	at := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	forever := sema.Info{Status: sema.OwnedBySomeoneElse, Name: "a", Owner: "ann", Token: 1, CreatedAt: at}
	brief := forever
	brief.Timeout = time.Millisecond
	brief.ExpiresAt = at
	events := func(before []sema.Info, after sema.Info) string {
		return strings.Join(holderEvents(output.Printer{}, before, []sema.Info{after}, nil, liveChange), "; ")
	}
	row := holderRow(output.Printer{}, forever)
	for _, tc := range []struct{ got, want string }{
		{row.timeout + " " + row.expires, "none never"},
		{holderRow(output.Printer{}, brief).timeout, "1ms"},
		{describeHolder(output.Printer{}, forever), "ann, exclusive, slot 0, no TTL"},
		{heldBy(output.Printer{}, forever), `"a" is held by ann since 2026-01-02T03:04:05Z, with no TTL`},
		{events(nil, forever), "acquired by ann, no TTL"},
		{events([]sema.Info{forever}, brief), "held by ann, TTL changed to 1ms"},
		{events([]sema.Info{forever}, forever), ""},
	} {
		if tc.got != tc.want {
			t.Errorf("got %q, want %q", tc.got, tc.want)
		}
	}
	data, err := json.Marshal(description{info: forever, holders: []sema.Info{forever}, detailed: true}.toJSON())
	if text := string(data); err != nil || strings.Count(text, `"neverExpires":true`) != 2 || strings.Contains(text, "expiresAt") {
		t.Errorf("got %s, %v", data, err)
	}
}
