package lockcmd

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cmd/semanode/internal/output"
	"github.com/semanode/sema/internal/testutil"
)

// These results are hard to produce with a real cluster.
func TestPrintLocksAsTextAndJSON(t *testing.T) {
	t.Parallel()
	at := time.Date(2026, 1, 2, 4, 4, 5, 6000, time.FixedZone("CET", 3600))
	ann := sema.Info{Status: sema.Acquired, Name: "a", Owner: "ann", Timeout: time.Second, Token: 8, Waiting: 1, ExpiresAt: at}
	ann.SetSharing(sema.Sharing{Terms: sema.Terms{Permits: 4, Weight: 2}, Holders: 2, Slots: "0,2", Fence: "8,7"})
	cleo := sema.Info{Name: "a", Owner: "cleo", Timeout: time.Second, Token: 7, ExpiresAt: at}
	cleo.SetSharing(sema.Sharing{Terms: sema.Terms{AtLeast: time.Minute}, Holders: 2, Finished: true, Slots: "1", Fence: "7"})
	for _, tc := range []struct {
		name       string
		print      func(p output.Printer) error
		text, json string
	}{
		{
			"not held",
			func(p output.Printer) error {
				return printInfo(p, sema.Info{Status: sema.ReleasedInTheMeanTime, Name: "a"})
			},
			"status:  RELEASED_IN_THE_MEAN_TIME\nname:    a\n",
			`{"status":"RELEASED_IN_THE_MEAN_TIME","name":"a","owner":"","timeout":"0s","waiting":0}` + "\n",
		},
		{
			"other time zone and HTML characters",
			func(p output.Printer) error {
				return printInfo(p, sema.Info{Status: sema.Acquired, Name: "<a&b>", Owner: "ö", Timeout: 90 * time.Second, Token: 1<<63 + 1, CreatedAt: at})
			},
			"status:   ACQUIRED\nname:     <a&b>\nowner:    ö\ntimeout:  1m30s\ntoken:    9223372036854775809\ncreated:  2026-01-02T03:04:05Z\n",
			`{"status":"ACQUIRED","name":"<a&b>","owner":"ö","timeout":"1m30s","token":"9223372036854775809","createdAt":"2026-01-02T03:04:05.000006Z","waiting":0}` + "\n",
		},
		{
			"lock with waiters",
			func(p output.Printer) error {
				return printDescription(p, description{info: sema.Info{Status: sema.OwnedBySomeoneElse, Name: "a", Owner: "x", Timeout: time.Second, Token: 7, Waiting: 12},
					line: []sema.Ticket{{Position: 1, Owner: "bob", Since: at}, {Position: 2, Owner: "carol", Since: at}}})
			},
			"status:          OWNED_BY_SOMEONE_ELSE\nname:            a\nowner:           x\ntimeout:         1s\nholder's token:  7\nwaiting:         12\n" +
				"  1.             bob, since 2026-01-02T03:04:05Z\n  2.             carol, since 2026-01-02T03:04:05Z\n",
			`{"status":"OWNED_BY_SOMEONE_ELSE","name":"a","owner":"x","timeout":"1s","holderToken":"7","waiting":12,"line":[` +
				`{"position":1,"owner":"bob","since":"2026-01-02T03:04:05.000006Z"},{"position":2,"owner":"carol","since":"2026-01-02T03:04:05.000006Z"}]}` + "\n",
		},
		{
			"list with waiters",
			func(p output.Printer) error {
				return printList(p, []description{{info: sema.Info{Status: sema.OwnedBySomeoneElse, Name: "a", Owner: "x", Timeout: time.Second, Token: 7, Waiting: 1, ExpiresAt: at},
					line: []sema.Ticket{{Position: 1, Owner: "bob", Since: at}}}}, false)
			},
			"NAME  OWNER  TOKEN  TIMEOUT  EXPIRES               WAITING\n" +
				"a     x      7      1s       2026-01-02T03:04:05Z  1\n" +
				"  1.  bob    -      -        -                     since 2026-01-02T03:04:05Z\n",
			`{"semaphores":[{"status":"OWNED_BY_SOMEONE_ELSE","name":"a","owner":"x","timeout":"1s","holderToken":"7","expiresAt":"2026-01-02T03:04:05.000006Z","waiting":1,"line":[` +
				`{"position":1,"owner":"bob","since":"2026-01-02T03:04:05.000006Z"}]}]}` + "\n",
		},
		{
			"several holders",
			func(p output.Printer) error {
				return printDescription(p, description{info: ann, holders: []sema.Info{ann, cleo}, line: []sema.Ticket{{Position: 1, Owner: "bob", Since: at, Terms: sema.Terms{Shared: true}}}})
			},
			"status:   ACQUIRED\nname:     a\nowner:    ann\ntimeout:  1s\ntoken:    8\nterms:    2 of 4 permits\nslots:    0,2\nfence:    8,7\nexpires:  2026-01-02T03:04:05Z\n" +
				"holding:  2\n  8       ann, 2 of 4 permits, slots 0,2, until 2026-01-02T03:04:05Z\n  7       cleo, exclusive, slot 1, finished, kept until 2026-01-02T03:04:05Z\n" +
				"waiting:  1\n  1.      bob, since 2026-01-02T03:04:05Z, shared\n",
			`{"status":"ACQUIRED","name":"a","owner":"ann","timeout":"1s","token":"8","slots":[0,2],"fence":"8,7","expiresAt":"2026-01-02T03:04:05.000006Z","holding":2,"holders":[` +
				`{"owner":"ann","token":"8","timeout":"1s","weight":2,"permits":4,"slots":[0,2],"expiresAt":"2026-01-02T03:04:05.000006Z","createdAt":"0001-01-01T00:00:00Z","updatedAt":"0001-01-01T00:00:00Z"},` +
				`{"owner":"cleo","token":"7","timeout":"1s","weight":1,"permits":1,"atLeast":"1m0s","slots":[1],"finished":true,"expiresAt":"2026-01-02T03:04:05.000006Z","createdAt":"0001-01-01T00:00:00Z","updatedAt":"0001-01-01T00:00:00Z"}],` +
				`"waiting":1,"line":[{"position":1,"owner":"bob","since":"2026-01-02T03:04:05.000006Z","weight":1,"shared":true}]}` + "\n",
		},
		{
			"list with several holders",
			func(p output.Printer) error {
				return printList(p, []description{{info: sema.Info{Name: "b", Owner: "x", Timeout: time.Second, Token: 9, ExpiresAt: at}}, {info: ann, holders: []sema.Info{ann}}}, false)
			},
			"NAME   OWNER    TOKEN  TIMEOUT  EXPIRES               WAITING  TERMS           SLOTS\n" +
				"b      x        9      1s       2026-01-02T03:04:05Z  0        exclusive       0\n" +
				"a      ann      8      1s       2026-01-02T03:04:05Z  1        2 of 4 permits  0,2\n" +
				"  and  1 other  -      -        -                     -        -               -\n",
			`{"semaphores":[{"status":"Status(0)","name":"b","owner":"x","timeout":"1s","holderToken":"9","expiresAt":"2026-01-02T03:04:05.000006Z","waiting":0},` +
				`{"status":"ACQUIRED","name":"a","owner":"ann","timeout":"1s","token":"8","slots":[0,2],"fence":"8,7","expiresAt":"2026-01-02T03:04:05.000006Z","holding":2,"holders":[` +
				`{"owner":"ann","token":"8","timeout":"1s","weight":2,"permits":4,"slots":[0,2],"expiresAt":"2026-01-02T03:04:05.000006Z","createdAt":"0001-01-01T00:00:00Z","updatedAt":"0001-01-01T00:00:00Z"}],` +
				`"waiting":1}]}` + "\n",
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			for _, format := range []struct {
				json bool
				want string
			}{{false, tc.text}, {true, tc.json}} {
				var out strings.Builder
				must(t, tc.print(output.Printer{W: &out, JSON: format.json}))
				if out.String() != format.want {
					t.Errorf("got\n%s, want\n%s", out.String(), format.want)
				}
			}
		})
	}
}

func TestPrintReturnsWriteError(t *testing.T) {
	t.Parallel()
	info := sema.Info{Status: sema.Acquired, Name: "a", Token: 1}
	for _, json := range []bool{false, true} {
		p := output.Printer{W: failingWriter{}, JSON: json}
		for name, print := range map[string]func() error{
			"info":     func() error { return printInfo(p, info) },
			"list":     func() error { return printList(p, []description{{info: info}}, false) },
			"released": func() error { return printReleased(p, "a", 1, true) },
		} {
			if err := print(); err == nil {
				t.Errorf("%s with JSON %v: got no error, want the write error", name, json)
			}
		}
	}
}

type failingWriter struct{}

func (failingWriter) Write([]byte) (int, error) { return 0, io.ErrClosedPipe }

var must = testutil.Must
