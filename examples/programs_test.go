package examples_test

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/lib/network/loopback"
	"github.com/semanode/sema/internal/server/access"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/testutil/pkitest"
	"github.com/semanode/sema/transport"
)

// remoteEndpoints is the list of addresses in the program that configures TLS in code.
const remoteEndpoints = `"10.0.0.1:7362", "10.0.0.2:7362", "10.0.0.3:7362"`

func TestEmbedProgramAcquiresLock(t *testing.T) {
	testutil.Long(t)
	runProgram(t, "embed", t.TempDir(), `"127.0.0.1:7373"`, loopback.FreeAddr(), "holding under token ")
}

func TestLockProgramAcquiresLock(t *testing.T) {
	testutil.Long(t)
	raftAddr := loopback.FreeAddr()
	node, err := cluster.Open(t.Context(), cluster.Config{
		ID: "n1", DataDir: t.TempDir(), RaftAddr: raftAddr, GRPCAddr: "127.0.0.1:0",
		Peers: []cluster.Peer{{ID: "n1", Addr: raftAddr}},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close()
	runProgram(t, "lock", t.TempDir(), "", node.GRPCAddr(), "writing under token ")
}

func TestTLSProgramAcquiresAndReleasesLock(t *testing.T) {
	testutil.Long(t)
	runWithTLS(t, "tls", t.TempDir(), remoteEndpoints, nil)
}

func TestTokenProgramAcquiresAndReleasesLock(t *testing.T) {
	testutil.Long(t)
	dir := t.TempDir()
	token := access.NewToken()
	accessFile := filepath.Join(dir, "access.yaml")
	pkitest.Write(t, filepath.Join(dir, "nightly.token"), []byte(string(token)+"\n"))
	pkitest.Write(t, accessFile, fmt.Appendf(nil, `identities:
  - {name: nightly, tokens: [%q]}
rules:
  - {who: [nightly], names: [nightly-], rights: [acquire]}
`, token.Hash()))
	control, err := access.Open(access.Config{File: accessFile})
	if err != nil {
		t.Fatal(err)
	}
	defer control.Close()
	t.Setenv("SEMANODE_TLS_CA", "ca.pem")
	t.Setenv("SEMANODE_TOKEN_FILE", "nightly.token")
	runWithTLS(t, "token", dir, "", control)
}

// runProgram builds an example program, runs it in dir and checks that its output starts with want. The
// only change to the source is that addr replaces the address literal. A program without one gets addr from its
// environment.
func runProgram(t *testing.T, name, dir, literal, addr, want string) {
	t.Helper()
	source, err := os.ReadFile(filepath.Join(name, "main.go"))
	if err != nil {
		t.Fatal(err)
	}
	if literal != "" {
		before, after, found := strings.Cut(string(source), literal)
		if !found {
			t.Fatalf("%s/main.go does not contain %s", name, literal)
		}
		source = []byte(before + strconv.Quote(addr) + after)
	}
	file := filepath.Join(dir, "main.go")
	program := filepath.Join(dir, name+".exe") // Windows needs the suffix
	if err := os.WriteFile(file, source, 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.CommandContext(t.Context(), "go", "build", "-ldflags=-s -w", "-o", program, file).CombinedOutput(); err != nil {
		t.Fatalf("build %s: %v\n%s", name, err, out)
	}

	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	defer cancel()
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, program)
	cmd.Dir = dir
	cmd.Stderr = &stderr
	cmd.Env = append(cmd.Environ(), "SEMANODE_ENDPOINTS="+addr)
	if out, err := cmd.Output(); err != nil || !strings.HasPrefix(string(out), want) {
		t.Fatalf("%s printed %q with error %v, want %q\n%s", name, out, err, want, &stderr)
	}
}

// runWithTLS writes the client's certificate files to dir, runs a program against a fake node with TLS, and
// checks that it released its lock. The node requires a client certificate, unless control is set.
func runWithTLS(t *testing.T, name, dir, literal string, control *access.Control) {
	t.Helper()
	ca := pkitest.New(t)
	pair := ca.Issue(pkitest.AsClient)
	for file, data := range map[string][]byte{"ca.pem": ca.PEM, "nightly-jobs.pem": pair.Cert, "nightly-jobs-key.pem": pair.Key} {
		pkitest.Write(t, filepath.Join(dir, file), data)
	}
	config := ca.Config(nil)
	if control == nil {
		config.ClientAuth = tls.RequireAndVerifyClientCert
		config.ClientCAs = ca.Pool()
	}
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	node := new(fakenode.Node)
	server := transport.NewServer(transport.ServerConfig{NodeID: "n1", Backend: node, TLS: config, Access: control})
	served := make(chan error, 1)
	go func() { served <- server.Serve(lis) }()
	defer func() {
		server.Stop(context.Background())
		if err := <-served; err != nil {
			t.Error(err)
		}
	}()

	runProgram(t, name, dir, literal, lis.Addr().String(), "holding under token")
	if holder := node.Holder("nightly-report"); len(node.Requests()) == 0 || holder.Token != 0 {
		t.Errorf("got %d requests and holder %+v, want at least one request and no holder", len(node.Requests()), holder)
	}
}
