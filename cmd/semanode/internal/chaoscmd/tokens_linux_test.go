package chaoscmd

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema"
)

func TestTimelineHasTheTokensOfTheCheck(t *testing.T) {
	runProgram(t, func(p program) {
		r := &run{life: p.Context(), client: p.client, began: time.Now()}
		r.baseToken = p.work("before the run", 1, 0)[0]
		ctx, stop := context.WithCancel(p.Context())
		p.background.Go(func() { r.record(ctx) })
		short := p.work("job", 150, 0) // makes the name busy
		usual := p.work("job", 5, 200*time.Millisecond)
		long := p.work("job", 1, 2*time.Second)[0]
		stop()
		p.background.Wait()
		if page := r.history(r.life, sema.HistoryQuery{Token: usual[3]}); len(page.Records) > 0 {
			p.Fatal("the history has not summarized the busy name")
		}
		unseen := short[len(short)-1]
		delete(r.recorded, unseen)

		r.noteCitedTokens([]string{
			fmt.Sprintf("lost updates under %d and token=%d", long, usual[1]),
			fmt.Sprintf("%d|%d|%d|99999999999999999999999", r.baseToken, unseen, long+1),
		})
		want := []string{
			fmt.Sprintf("token %d is granted after this time", unseen),
			fmt.Sprintf(`acquires "job" with token %d, and releases it`, usual[0]),
			fmt.Sprintf(`acquires "job" with token %d, and releases it`, usual[1]),
			fmt.Sprintf(`acquires "job" with token %d, and releases it`, usual[4]),
			fmt.Sprintf(`acquires "job" with token %d`, long),
			fmt.Sprintf("releases token %d", long),
		}
		if !slices.EqualFunc(r.report.Timeline, want, func(e event, text string) bool { return strings.Contains(e.Text, text) }) {
			p.Errorf("the timeline is\n%v\nwant\n%q", r.report.Timeline, want)
		}
	})
}
