//go:build unix

package main

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema/internal/lib/network/loopback"
	"github.com/semanode/sema/internal/testutil"
)

func TestMetricsLocksSetting(t *testing.T) {
	t.Parallel()
	documented := regexp.MustCompile(`(?m)^export (SEMANODE_METRICS_LOCKS=.*)$`).FindStringSubmatch(pages(t)["metrics.md"])[1]
	for source, env := range map[string]string{
		"manual": documented,
		"file":   "SEMANODE_CONFIG=" + configFile(t, "metrics-locks: {scheduler/leader: 1, feeds/shards/: 64}\n"),
	} {
		t.Run(source, func(t *testing.T) {
			t.Parallel()
			c := newNodes(t, 1)
			c.metrics = []string{loopback.FreeAddr()}
			startEnv(t, []string{env}, c.args(0)...).waitForStdout("is ready")
			locks := c.client()
			for _, name := range []string{"unlisted", "feeds/shards/0", "feeds/shards/1"} {
				_, err := locks.Acquire(testContext(t), name, "worker", time.Hour)
				must(t, err)
			}
			var scraped string
			testutil.Eventually(t, "the shards are counted", func() error {
				scraped = httpEndpoint{t, c.metrics[0]}.expect(200, "/metrics", "")
				if !strings.Contains(scraped, `sema_lock_holders{name="feeds/shards/"} 2`) {
					return fmt.Errorf("got %s", scraped)
				}
				return nil
			})
			expectContains(t, scraped, `sema_lock_holders{name="scheduler/leader"} 0`, `sema_lock_holders_expected{name="feeds/shards/"} 64`)
			if strings.Contains(scraped, "unlisted") {
				t.Error("the metrics expose a name that is not listed")
			}
		})
	}
	for _, list := range []string{"a", "a=-1", "=1"} {
		r := runInProcess(t, nil, append(newNodes(t, 1).args(0), "--metrics-locks", list)...)
		expectContains(t, r.mustFail(t, exitUsage), "metrics-locks")
	}
}
