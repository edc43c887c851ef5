package main

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/semanode/sema/internal/testutil"
)

// One of two nodes restarts with peer TLS. Both respond to clients, so the table shows no error.
func TestStatusAndMembersReportPeerTLSError(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	semanode(t, "cert", "ca", "--dir", dir).mustSucceed(t)
	semanode(t, "cert", "node", "n2", "--dir", dir, "--host", "127.0.0.1").mustSucceed(t)
	c := startNodes(t, 2)
	c.processes[1].kill()
	c.more = []string{"--peer-tls-ca", filepath.Join(dir, "ca.pem"),
		"--peer-tls-cert", filepath.Join(dir, "n2.pem"), "--peer-tls-key", filepath.Join(dir, "n2-key.pem")}
	c.start(1)
	for _, command := range []string{"status", "members"} {
		testutil.Until(t, command+" reports the TLS error", func() bool {
			_, causes, _ := strings.Cut(semanode(t, command, "--endpoints", c.endpoints()).stderr, "cannot reach running nodes")
			return strings.Contains(causes, "--peer-tls-ca")
		})
	}

	forming := newNodes(t, 2)
	forming.start(0)
	forming.more = c.more
	forming.start(1)
	testutil.Until(t, "status reports the TLS error before the cluster has formed", func() bool {
		return strings.Contains(semanode(t, "status", "--endpoints", forming.grpc[0]).stdout, "--peer-tls-ca")
	})
}
