package raftport_test

import (
	"bytes"
	"crypto/tls"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"go.uber.org/goleak"

	"github.com/semanode/sema/internal/network/raftport"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// patience is how long to wait before a test fails: far longer than anything takes, even with the
// race detector on a busy machine.
const patience = 2 * time.Minute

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
func newTLSMux(t *testing.T, config *tls.Config) (*raftport.Mux, *logBuffer) {
	t.Helper()
	log := &logBuffer{}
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

// waitUntil waits until a condition holds, and fails the test with its name if it does not.
func waitUntil(t testing.TB, condition string, holds func() bool) {
	t.Helper()
	late := time.NewTimer(patience)
	defer late.Stop()
	again := time.NewTicker(5 * time.Millisecond)
	defer again.Stop()
	for !holds() {
		select {
		case <-late.C:
			t.Fatalf("not within %v: %s", patience, condition)
		case <-again.C:
		}
	}
}

// logBuffer is a log that tests can read.
type logBuffer struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (l *logBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.buf.Write(p)
}

func (l *logBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.buf.String()
}

func (l *logBuffer) clear() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.buf.Reset()
}
