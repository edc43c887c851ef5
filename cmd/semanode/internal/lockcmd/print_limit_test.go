package lockcmd

import (
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cmd/semanode/internal/output"
)

func TestBriefListShowsLimit(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		info    sema.Info
		permits int
		want    string
	}{
		{sema.Info{}, 0, "  paused\n"},
		{sema.Info{}, 5, "  reserved, limited to 5\n"},
		{sema.Info{Token: 1, Timeout: time.Minute}, 5, "  limited to 5\n"},
		{sema.Info{Token: 1, Timeout: time.Minute, Expired: true}, 0, "  expired, paused\n"},
	} {
		c.info.SetLimit(&sema.Limit{Permits: c.permits})
		var out strings.Builder
		err := printBriefList(output.Printer{W: &out}, []description{{info: c.info}}, time.Time{})
		if err != nil || !strings.HasSuffix(out.String(), c.want) {
			t.Errorf("got %q, %v, want the state %q", out.String(), err, c.want)
		}
	}
}
