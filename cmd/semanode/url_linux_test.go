package main

import (
	"bufio"
	"crypto/tls"
	"encoding/json"
	"io"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/lib/network/loopback"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/testutil/pkitest"
)

// These tests replace the system's CAs with $SSL_CERT_FILE.

func writePEM(t *testing.T, data []byte) (path string) {
	path = filepath.Join(t.TempDir(), "file.pem")
	pkitest.Write(t, path, data)
	return path
}

// startPublicNode starts a node that resembles a proxy: it offers only TLS 1.2, with a certificate that the system trusts. If clientCA
// is not nil, it requires client certificates. The result is the environment of its clients.
func startPublicNode(t *testing.T, clientCA *pkitest.CA) (env []string) {
	ca := pkitest.New(t)
	node := startEmbeddedNode(t, func(cfg *cluster.Config) {
		cfg.TLS = ca.Config(nil)
		cfg.TLS.MinVersion = tls.VersionTLS12
		cfg.TLS.MaxVersion = tls.VersionTLS12
		if clientCA != nil {
			cfg.TLS.ClientAuth = tls.RequireAndVerifyClientCert
			cfg.TLS.ClientCAs = clientCA.Pool()
		}
	})
	return []string{endpointsEnv + "=https://" + node.GRPCAddr(), "SSL_CERT_FILE=" + writePEM(t, ca.PEM)}
}

func TestCommandsConnectToURL(t *testing.T) {
	t.Parallel()
	env := startPublicNode(t, nil)
	var grant struct{ Token string }
	must(t, json.Unmarshal([]byte(startEnv(t, env, "acquire", "a", "--ttl", "1h", "-o", "json").result().mustSucceed(t)), &grant))
	for _, line := range []string{
		"status", "members", "get a", "list", "touch a --token " + grant.Token, "revoke a --wait 0", "release a --token " + grant.Token,
		"watch a --until-free", "lock b -- true", "history", "deadlocks", "bench --workers 1 --warmup 0s --duration 500ms",
	} {
		startEnv(t, env, strings.Fields(line)...).result().mustSucceed(t)
	}
	startEnv(t, env, "snapshot", "save", filepath.Join(t.TempDir(), "backup")).result().mustSucceed(t)
	startEnv(t, env, "ui", "--no-browser", "--port", "0").waitForStdout("http://")
}

func TestGatewayConnectsToURL(t *testing.T) {
	t.Parallel()
	addr := loopback.FreeAddr()
	startEnv(t, startPublicNode(t, nil), "redis-gateway", "--listen", addr).waitForStdout("is ready")
	conn, err := net.Dial("tcp", addr)
	must(t, err)
	defer conn.Close()
	must(t, conn.SetDeadline(time.Now().Add(testutil.Timeout)))
	_, err = io.WriteString(conn, "*3\r\n$5\r\nSETNX\r\n$1\r\na\r\n$2\r\nme\r\n")
	must(t, err)
	reply, err := bufio.NewReader(conn).ReadString('\n')
	must(t, err)
	expectContains(t, reply, ":1\r\n")
}

func TestTLSFlagsApplyToURL(t *testing.T) {
	t.Parallel()
	private := pkitest.New(t)
	env := startPublicNode(t, private)
	pair := private.Issue(pkitest.AsClient)
	list := func(flags ...string) *process {
		args := []string{"list", "--tls-cert", writePEM(t, pair.Cert), "--tls-key", writePEM(t, pair.Key)}
		return startEnv(t, env, append(args, flags...)...)
	}
	list("--tls-server-name", "node.sema").result().mustSucceed(t)

	brief := "--rpc-timeout=" + responseTime.String()
	for want, p := range map[string]*process{
		"not signed by a CA in --tls-ca": list(brief, "--tls-ca", writePEM(t, private.PEM)),
		"no PEM certificate":             list(brief, "--tls-ca", writePEM(t, []byte("text"))),
		"not other.test":                 list(brief, "--tls-server-name", "other.test"),
	} {
		expectContains(t, p.result().mustFail(t, exitFailed), want)
	}
}

func TestTLSSchemeNeverConnectsInPlaintext(t *testing.T) {
	t.Parallel()
	addr := startEmbeddedNode(t).GRPCAddr()
	for _, scheme := range []string{"https://", "grpcs://", "TLS://"} {
		defer startTimeout(t, []string{"list", "--endpoints", scheme + addr}, "the node does not use TLS")()
	}
	absent := "https://" + loopback.FreeAddr()
	expectContains(t, semanode(t, "list", "--endpoints", addr+","+absent).mustFail(t, exitUsage), "use it for all endpoints")
	expectContains(t, semanode(t, "status", "--endpoints", absent).mustFail(t, exitFailed), "no node is listening at "+absent)
}
