package historycmd

import (
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema/cmd/semanode/internal/exit"
	"github.com/semanode/sema/internal/lib/text/period"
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

func TestPrintedTimesCanBePasted(t *testing.T) {
	for _, zone := range []string{"UTC", "Europe/Berlin", "Europe/London", "America/Sao_Paulo", "Asia/Kathmandu", "Australia/Lord_Howe"} {
		now := timeIn(t, zone, "2026-12-26T08:00:00Z")
		for _, start := range []string{"2026-10-24T23:00:00Z", "2026-04-04T14:00:00Z"} { // the clocks go back soon after
			for i := range 12 {
				at := timeIn(t, zone, start).Add(time.Duration(i) * 17 * time.Minute)
				text := query{now: now}.formatTime(at)
				if p := period.Resolve(map[string]string{"at": text}, now, func(string, error) {}); !p.From.Equal(at) {
					t.Errorf("%s: %q is read as %v", zone, text, p.From)
				}
			}
		}
	}
}

func TestUnquotedTimeIsNotAPrefix(t *testing.T) {
	for args, want := range map[string]string{
		"--at today 02:14":                      `--at "today 02:14"`,
		"jobs/ --at today 02:14":                `--at "today 02:14"`,
		"--at today 02:14 jobs/":                `--at "today 02:14"`,
		"--at today at 2:14 pm UTC":             `--at "today at 2:14 pm UTC"`,
		"--at today 0214":                       `--at "today 0214"`,
		"--at today 2.14":                       `--at "today 2.14"`,
		"--at today 02h14":                      `--at "today 02h14"`,
		"--at yesterday 14":                     `--at "yesterday 14"`,
		"--at 02:14 cet":                        `--at "02:14 cet"`,
		"--at today 25:00":                      `--at "today 25:00"`,
		"--since yesterday 23:00 --until 01:00": `--since "yesterday 23:00"`,
		"--since yesterday --until today 01:00": `--until "today 01:00"`,
		"--at 02:14 UTC":                        `--at "02:14 UTC"`,
		"--at 02:14 PST":                        `--at "02:14 PST"`,
		"--at 02:14 +01:00":                     `--at "02:14 +01:00"`,
		"--at 02:14 Europe/Berln":               `--at "02:14 Europe/Berln"`,
		"--at 02:14 yesterday":                  `--at "02:14 yesterday"`,
		"--at 2:14 pm":                          `--at "2:14 pm"`,
		"--since 2h ago":                        `--since "2h ago"`,
		"--since=2 hours ago jobs/":             `--since "2 hours ago"`,

		"--at 02:14 jobs":         "",
		"--at 02:14 TEST":         "",
		"--at 02:14 jobs/nightly": "",
		"--since 7d 2026-12-24":   "",
		"02:14 --at today":        "",
		"--at today -- 02:14":     "",
	} {
		cmd := New()
		if err := cmd.ParseFlags(strings.Fields(args)); err != nil {
			t.Fatal(err)
		}
		err := cmd.ValidateArgs(cmd.Flags().Args())
		unexpectedError := want == "" && err != nil
		wrongError := want != "" && (exit.Code(err) != exit.Usage || !strings.Contains(err.Error(), want))
		if unexpectedError || wrongError {
			t.Errorf("%s: got %v, want %q", args, err, want)
		}
	}
}

func TestUntilFollowsSince(t *testing.T) {
	s := new(fakeSource)
	s.expect(t, "--since 08:00 --until 14:00", "between 2026-12-26 08:00:00 CET and 2026-12-26 14:00:59 CET")
	s.expect(t, "--until 01:00 --since 23:00", "between 2026-12-25 23:00:00 CET and 2026-12-26 01:00:59 CET")
}
