package semaslog_test

import (
	"io"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/semanode/sema/internal/lib/telemetry/asynclog"
	"github.com/semanode/sema/semaslog"
)

func TestHandlerReceivesLevelsNamesAndAttributes(t *testing.T) {
	var out strings.Builder
	var level slog.LevelVar
	log := semaslog.New(slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{Level: &level})).With("app", "a"))
	expect := func(want string) {
		t.Helper()
		if _, got, _ := strings.Cut(strings.TrimSpace(out.String()), " "); got != want { // without the time
			t.Errorf("logged %q, want %q", got, want)
		}
		out.Reset()
	}
	log.Debug("m")
	expect("")
	level.Set(slog.LevelDebug)
	log.Debug("m")
	expect("level=DEBUG msg=m app=a")
	log.Trace("m")
	expect("")
	log.Named("n1").With("term", 2).Named("raft").Error("m", "error", io.EOF)
	expect("level=ERROR msg=m app=a logger=n1.raft term=2 error=EOF")
	log.Info("m", "level", 7, "of", "level")
	expect("level=INFO msg=m app=a sema_level=7 of=level")
	log.StandardLogger(&hclog.StandardLoggerOptions{ForceLevel: hclog.Warn}).Print("m")
	expect("level=WARN msg=m app=a")

	node := asynclog.Wrap(log) // as in cluster.Open
	node.Named("raft").Warn("m", "servers", hclog.Fmt("%d", 3))
	asynclog.Flush(time.Minute, node)
	if got := out.String(); !strings.Contains(got, "level=WARN msg=m app=a logger=raft") || !strings.Contains(got, "servers=3") {
		t.Errorf("a node logged %q", got)
	}
}
