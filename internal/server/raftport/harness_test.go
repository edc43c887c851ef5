package raftport_test

import (
	"crypto/tls"
	"net"
	"testing"

	"github.com/hashicorp/go-hclog"
	"go.uber.org/goleak"

	"github.com/semanode/sema/internal/server/raftport"
	"github.com/semanode/sema/internal/testutil"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// hello is the hello of a node of cluster 1.
var hello = append([]byte("SEMA\x02\x01\x01"), make([]byte, 16)...)

func listen(t testing.TB) net.Listener {
	t.Helper()
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return lis
}

// newMux returns the port of member n1 of a cluster.
func newMux(t *testing.T, cluster byte) *raftport.Mux {
	t.Helper()
	m := raftport.NewMux(raftport.MuxConfig{Listener: listen(t)})
	m.Found([16]byte{cluster})
	m.Admit("n1")
	t.Cleanup(func() { m.Close() })
	return m
}

// newTLSMux returns a mux with TLS, and its log.
func newTLSMux(t *testing.T, config *tls.Config) (*raftport.Mux, *testutil.Buffer) {
	t.Helper()
	log := &testutil.Buffer{}
	cfg := raftport.MuxConfig{Listener: listen(t), Logger: hclog.New(&hclog.LoggerOptions{Output: log})}
	if config != nil {
		cfg.TLS = func() *tls.Config { return config }
	}
	m := raftport.NewMux(cfg)
	m.Found([16]byte{1})
	m.Admit("n1")
	t.Cleanup(func() { m.Close() })
	return m, log
}
