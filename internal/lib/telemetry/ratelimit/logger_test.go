package ratelimit_test

import (
	"bytes"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/semanode/sema/internal/lib/telemetry/ratelimit"
)

// Only a few of thousands of warnings are logged, along with the number that were suppressed.
func TestLoggerSuppressesFlood(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		limited := ratelimit.NewLogger(hclog.New(&hclog.LoggerOptions{Output: &log}))
		for range 10_000 {
			limited.Warn("rejected")
		}
		if lines := strings.Count(log.String(), "\n"); lines != 20 {
			t.Errorf("%d lines", lines)
		}
		log.Reset()
		time.Sleep(10 * time.Second) // of virtual time
		limited.Warn("rejected")
		if !strings.Contains(log.String(), "9980") {
			t.Errorf("want 9980 in %s", log.String())
		}
	})
}
