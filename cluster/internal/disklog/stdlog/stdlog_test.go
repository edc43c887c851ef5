package stdlog

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/semanode/sema/internal/testutil"
)

func TestRaftWALStillImportsCapnslog(t *testing.T) {
	testutil.Slow(t)
	packages, err := exec.Command("go", "list", "-deps", "github.com/hashicorp/raft-wal").Output()
	testutil.Must(t, err)
	if !strings.Contains(string(packages), "github.com/coreos/pkg/capnslog\n") {
		t.Error("raft-wal no longer imports capnslog, so this package can be removed")
	}
}
