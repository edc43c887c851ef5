package consensus

import (
	"os"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/semanode/sema/internal/testutil"
)

func TestTestedVersionMatchesGoMod(t *testing.T) {
	goMod, err := os.ReadFile("../../../go.mod")
	testutil.Must(t, err)
	if !strings.Contains(string(goMod), "\t"+raftModule+" "+testedVersion+" ") {
		t.Errorf("go.mod does not require %s %s: follow the comment there, then update testedVersion", raftModule, testedVersion)
	}
}

func TestUntestedRaftIsLogged(t *testing.T) {
	tested := &debug.Module{Path: raftModule, Version: testedVersion}
	for name, tt := range map[string]struct {
		version  string
		replace  *debug.Module
		warnings int
	}{
		"tested":                   {testedVersion, nil, 0},
		"newer":                    {"v1.99.0", nil, 1},
		"newer, but pinned":        {"v1.99.0", tested, 0},
		"replaced by a newer":      {testedVersion, &debug.Module{Path: raftModule, Version: "v1.99.0"}, 1},
		"replaced by a fork":       {testedVersion, &debug.Module{Path: "example.com/raft", Version: testedVersion}, 1},
		"replaced by a local copy": {testedVersion, &debug.Module{Path: "../raft", Version: "(devel)"}, 1},
	} {
		var log strings.Builder
		warnOfUntestedRaft(hclog.New(&hclog.LoggerOptions{Output: &log}), &debug.BuildInfo{Deps: []*debug.Module{
			{Path: raftModule + "-wal", Version: "v0.4.1"},
			{Path: raftModule, Version: tt.version, Replace: tt.replace},
		}})
		if got := strings.Count(log.String(), "untested version"); got != tt.warnings {
			t.Errorf("%s: got %d warnings, want %d", name, got, tt.warnings)
		}
	}
}
