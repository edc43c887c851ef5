package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/transport/tlsfiles"
)

// tlsCluster is a cluster of processes with TLS on all ports. All share the same files.
type tlsCluster struct {
	*nodes
	dir string // contains ca.pem, node.pem, client.pem and their keys
}

func startTLSCluster(t *testing.T, n int) *tlsCluster {
	t.Helper()
	s := &tlsCluster{dir: t.TempDir()}
	semanode(t, "cert", "ca", "--dir", s.dir).mustSucceed(t)
	semanode(t, "cert", "node", "node", "--dir", s.dir, "--host", "127.0.0.1").mustSucceed(t)
	semanode(t, "cert", "client", "client", "--dir", s.dir).mustSucceed(t)
	s.nodes = startNodes(t, n, "--log-level", "info", "--tls-cert", s.path("node.pem"), "--tls-key", s.path("node-key.pem"),
		"--tls-client-ca", s.path("ca.pem"), "--peer-tls-ca", s.path("ca.pem"))
	return s
}

func (s *tlsCluster) path(name string) string { return filepath.Join(s.dir, name) }

// tlsFlags returns the TLS flags for clients.
func (s *tlsCluster) tlsFlags() []string {
	return []string{"--endpoints", s.endpoints(), "--tls-ca", s.path("ca.pem"), "--tls-cert", s.path("client.pem"), "--tls-key", s.path("client-key.pem")}
}

// renew calls change, makes all nodes and the client reload their files, and waits until the nodes have
// done so. A node may detect the change before it receives SIGHUP.
func (s *tlsCluster) renew(files *tlsfiles.Files, change func()) {
	s.t.Helper()
	used := func(p *process) int { return strings.Count(p.stderr.String(), "loaded certificate") }
	var before []int
	for _, p := range s.processes {
		before = append(before, used(p))
	}
	change()
	must(s.t, files.Reload())
	for i, p := range s.processes {
		p.signal(syscall.SIGHUP)
		testutil.Until(s.t, "the node has reloaded the certificates of both ports", func() bool { return used(p) >= before[i]+2 })
	}
}

// open returns the client's files, which are watched, and a function that creates clients with
// them.
func (s *tlsCluster) open() (*tlsfiles.Files, func() *client.Client) {
	s.t.Helper()
	files, err := tlsfiles.Open(tlsfiles.Config{Cert: s.path("client.pem"), Key: s.path("client-key.pem"), CA: s.path("ca.pem"), Use: tlsfiles.Client})
	must(s.t, err)
	s.t.Cleanup(func() { files.Close() })
	return files, func() *client.Client {
		c, err := client.New(client.Config{Endpoints: s.grpc, Credentials: files.Credentials("")})
		must(s.t, err)
		return c
	}
}

// The certificates and then the CA of three nodes are replaced under load, without a restart or a
// failed request.
func TestCertificateRotationUnderLoad(t *testing.T) {
	t.Parallel()
	s := startTLSCluster(t, 3)
	files, dial := s.open()
	progress, stop := s.work(dial)
	before := t.TempDir() // certificates of the first CA
	for _, name := range []string{"client.pem", "client-key.pem"} {
		data, err := os.ReadFile(s.path(name))
		must(t, err)
		must(t, writeWhole(filepath.Join(before, name), data, 0o600))
	}

	s.renew(files, func() { s.issue(s.dir) }) // same CA
	s.connectNewClients(dial)
	progress()

	next := t.TempDir()
	semanode(t, "cert", "ca", "--dir", next).mustSucceed(t)
	old, err := os.ReadFile(s.path("ca.pem"))
	must(t, err)
	renewed, err := os.ReadFile(filepath.Join(next, "ca.pem"))
	must(t, err)
	s.renew(files, func() { must(t, writeWhole(s.path("ca.pem"), append(old, renewed...), 0o600)) }) // trust both CAs
	s.connectNewClients(dial)
	progress()
	s.renew(files, func() { s.issue(next) }) // new CA
	s.connectNewClients(dial)
	progress()
	s.renew(files, func() { must(t, writeWhole(s.path("ca.pem"), renewed, 0o600)) }) // drop the old CA
	s.connectNewClients(dial)
	progress()

	cl := dial()
	defer cl.Close()
	s.processes[s.leader(cl)].kill() // forces new connections between the nodes
	s.connectNewClients(dial)
	progress()
	requests, longest := stop()
	t.Logf("%d requests, none failed; the longest took %v, including a failover", requests, longest)

	// Certificates of the first CA are now rejected.
	expectTimeout(t, []string{"get", "a", "--endpoints", s.endpoints(), "--tls-ca", s.path("ca.pem"),
		"--tls-cert", filepath.Join(before, "client.pem"), "--tls-key", filepath.Join(before, "client-key.pem")},
		"the node does not trust the CA that signed --tls-cert")
}

// issue creates new certificates for the nodes and the client, signed by the CA in dir.
func (s *tlsCluster) issue(dir string) {
	s.t.Helper()
	by := []string{"--force", "--dir", s.dir, "--ca", filepath.Join(dir, "ca.pem"), "--ca-key", filepath.Join(dir, "ca-key.pem")}
	semanode(s.t, append([]string{"cert", "node", "node", "--host", "127.0.0.1"}, by...)...).mustSucceed(s.t)
	semanode(s.t, append([]string{"cert", "client", "client"}, by...)...).mustSucceed(s.t)
}

// connectNewClients creates a few clients, whose connections need new handshakes.
func (s *tlsCluster) connectNewClients(dial func() *client.Client) {
	s.t.Helper()
	for i := range testutil.Scale(2, 5) {
		c := dial()
		name := fmt.Sprint("crowd/", i)
		_, err := c.Acquire(testContext(s.t), name, "me", time.Minute)
		must(s.t, err)
		must(s.t, c.Release(testContext(s.t), name))
		must(s.t, c.Close())
	}
}

// work starts clients that make requests until stop is called. No request may fail. progress waits for 20 more requests.
func (s *tlsCluster) work(dial func() *client.Client) (progress func(), stop func() (requests int64, longest time.Duration)) {
	ctx, cancel := context.WithCancel(context.Background())
	var workers sync.WaitGroup
	var requests, longest atomic.Int64
	for i := range testutil.Scale(2, 4) {
		c := dial()
		workers.Go(func() {
			defer c.Close()
			name := fmt.Sprint("work/", i)
			for ctx.Err() == nil {
				for _, call := range []func(context.Context) error{
					func(ctx context.Context) error {
						info, err := c.Acquire(ctx, name, "me", time.Minute)
						if err == nil && info.Status != sema.Acquired {
							err = fmt.Errorf("acquire returned %v", info.Status)
						}
						return err
					},
					func(ctx context.Context) error { return c.Release(ctx, name) },
				} {
					start := time.Now()
					one, done := context.WithTimeout(context.Background(), testutil.Timeout)
					err := call(one)
					done()
					if err != nil {
						s.t.Errorf("a request failed: %v", err)
						return
					}
					requests.Add(1)
					if took := int64(time.Since(start)); took > longest.Load() {
						longest.Store(took)
					}
					time.Sleep(testutil.Scale(10*time.Millisecond, 0)) // leaves CPU time for other tests
				}
			}
		})
	}
	stop = func() (int64, time.Duration) {
		cancel()
		workers.Wait()
		return requests.Load(), time.Duration(longest.Load())
	}
	s.t.Cleanup(func() { stop() })
	return func() {
		want := requests.Load() + 20
		testutil.Until(s.t, "the clients make progress", func() bool { return requests.Load() >= want || s.t.Failed() })
	}, stop
}

// Commands accept TLS settings from flags and variables, and explain each kind of mismatch.
func TestCommandsOverTLS(t *testing.T) {
	t.Parallel()
	s := startTLSCluster(t, 1)
	expectContains(t, semanode(t, append([]string{"acquire", "a"}, s.tlsFlags()...)...).mustSucceed(t), "ACQUIRED")
	env := []string{"SEMANODE_TLS_CA=" + s.path("ca.pem"), "SEMANODE_TLS_CERT=" + s.path("client.pem"), "SEMANODE_TLS_KEY=" + s.path("client-key.pem")}
	expectContains(t, startEnv(t, env, "status", "--endpoints", s.endpoints()).result().mustSucceed(t), "leader")

	other := t.TempDir()
	semanode(t, "cert", "ca", "--dir", other).mustSucceed(t)
	for _, tc := range []struct {
		flags []string
		want  string
	}{
		{nil, "if it requires TLS, set --tls-ca"},
		{[]string{"--tls-ca", s.path("ca.pem")}, "the node requires a client certificate"},
		{[]string{"--tls-ca", filepath.Join(other, "ca.pem")}, "not signed by a CA in --tls-ca"},
		{append(s.tlsFlags(), "--tls-server-name", "n1.example.com"), "set --tls-server-name node.sema"},
	} {
		defer startTimeout(t, append([]string{"get", "a", "--endpoints", s.endpoints()}, tc.flags...), tc.want)()
	}
	expectContains(t, semanode(t, append([]string{"get", "a", "--tls-server-name", "node.sema"}, s.tlsFlags()...)...).mustSucceed(t), "OWNED_BY_SOMEONE_ELSE")
}

// A client that uses TLS for a plaintext node, or that connects to the Raft port, gets an error that
// names the mistake.
func TestProtocolMismatchIsExplained(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	semanode(t, "cert", "ca", "--dir", dir).mustSucceed(t)
	node := startEmbeddedNode(t)
	defer startTimeout(t, []string{"get", "a", "--endpoints", node.GRPCAddr(), "--tls-ca", filepath.Join(dir, "ca.pem")},
		"the node does not use TLS: remove --tls-ca")()
	expectTimeout(t, []string{"get", "a", "--endpoints", node.RaftAddr()}, "check that this is not its Raft port")
}
