package daemon

import (
	"bytes"
	"strings"
	"testing"

	"github.com/semanode/sema/cmd/semanode/internal/settings"
)

func TestAuditLogIgnoresLevelUnlessOff(t *testing.T) {
	for level, want := range map[string]bool{"debug": true, "info": true, "warn": true, "error": true, "off": false} {
		var out bytes.Buffer
		l := &LogFlags{level: settings.Choice{Value: level}, format: settings.Choice{Value: "text"}}
		log, audit := l.Loggers(&out)
		audit.Info("member joined")
		if got := strings.Contains(out.String(), "semanode.audit: member joined"); got != want {
			t.Errorf("with the level %s: logged %q", level, out.String())
		}
		out.Reset()
		log.Info("anything else")
		if quiet := level == "warn" || level == "error" || level == "off"; quiet != (out.Len() == 0) {
			t.Errorf("with the level %s: logged %q", level, out.String())
		}
	}
}
