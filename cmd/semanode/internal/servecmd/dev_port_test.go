package servecmd

import (
	"context"
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/semanode/sema/cmd/semanode/internal/localcluster"
	"github.com/semanode/sema/internal/testutil"
)

// Another port stands in for the default one, which a developer's own cluster may need.
func TestDevPicksFreePortIfDefaultIsInUse(t *testing.T) {
	testutil.Slow(t)
	busy, err := net.Listen("tcp", localcluster.Host+":0")
	testutil.Must(t, err)
	defer busy.Close()
	var out testutil.Buffer
	d := dev{nodes: 1, listen: localcluster.Host, port: busy.Addr().(*net.TCPAddr).Port, logger: hclog.NewNullLogger(), out: &out}

	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	running.Go(func() {
		if err := d.run(ctx); err != nil {
			t.Error(err)
		}
	})
	testutil.Until(t, "dev has started or failed", func() bool { return out.String() != "" || t.Failed() })
	if text := out.String(); !strings.Contains(text, "list --endpoints ") || strings.Contains(text, busy.Addr().String()) {
		t.Errorf("want an endpoint other than %s in\n%s", busy.Addr(), text)
	}
}
