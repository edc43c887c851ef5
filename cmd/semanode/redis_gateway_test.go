//go:build unix

package main

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cmd/semanode/internal/cli"
	"github.com/semanode/sema/internal/lib/network/loopback"
	"github.com/semanode/sema/internal/testutil"
)

// redisConn is a minimal Redis client.
type redisConn struct {
	t *testing.T
	net.Conn
	replies *bufio.Reader
}

func newRedisConn(t *testing.T, conn net.Conn) redisConn {
	t.Cleanup(func() { conn.Close() })
	return redisConn{t, conn, bufio.NewReader(conn)}
}

// dialGateway connects to HOST:PORT or unix:PATH.
func dialGateway(t *testing.T, addr string) redisConn {
	t.Helper()
	network := "tcp"
	if path, ok := strings.CutPrefix(addr, "unix:"); ok {
		network = "unix"
		addr = path
	}
	conn, err := net.Dial(network, addr)
	must(t, err)
	return newRedisConn(t, conn)
}

// do sends a command and returns the content of a bulk string, or the line of any other reply.
func (c redisConn) do(command string) string {
	c.t.Helper()
	args := strings.Fields(command)
	request := fmt.Appendf(nil, "*%d\r\n", len(args))
	for _, arg := range args {
		request = fmt.Appendf(request, "$%d\r\n%s\r\n", len(arg), arg)
	}
	must(c.t, c.SetDeadline(time.Now().Add(testutil.Timeout)))
	_, err := c.Write(request)
	must(c.t, err)
	return c.reply()
}

func (c redisConn) reply() string {
	c.t.Helper()
	line, err := c.replies.ReadString('\n')
	if err == nil && line[0] == '$' && line[1] != '-' {
		line, err = c.replies.ReadString('\n')
	}
	must(c.t, err)
	return strings.TrimSpace(line)
}

// want checks that the reply to a command starts with prefix.
func (c redisConn) want(prefix, command string) {
	c.t.Helper()
	if reply := c.do(command); !strings.HasPrefix(reply, prefix) {
		c.t.Fatalf("%s: got %q, want %q", command, reply, prefix)
	}
}

// startGateway starts semanode redis-gateway on a free port and returns its address. Later flags override earlier ones.
func startGateway(t *testing.T, env []string, endpoints string, flags ...string) (p *process, addr string) {
	t.Helper()
	p = startEnv(t, env, append([]string{"redis-gateway", "--listen", "127.0.0.1:0", "--endpoints", endpoints}, flags...)...)
	p.waitForStdout("\n")
	_, addr, _ = strings.Cut(strings.TrimSpace(p.stdout.String()), "is ready: clients at ")
	return p, addr
}

func TestRedisClientAndLockExcludeEachOther(t *testing.T) {
	t.Parallel()
	endpoints := startEmbeddedNode(t).GRPCAddr()
	gateway, addr := startGateway(t, nil, endpoints)
	redis := dialGateway(t, addr)
	redis.want("+OK", "SET job worker-1 NX PX 3600000")
	if _, held := (shell{t, endpoints}).json("get", "job"); !strings.HasSuffix(redis.do("SEMA.TOKEN job worker-1"), fmt.Sprint(held["holderToken"])) {
		t.Errorf("SEMA.TOKEN does not return the token of %v", held)
	}

	lock := start(t, "lock", "job", "--endpoints", endpoints, "--wait", "1h", "--ttl", "1h", "--", "sh", "-c", "echo running; exec cat")
	c := newClient(t, endpoints)
	testutil.Until(t, "lock waits in the queue", func() bool {
		got, err := c.Line(t.Context(), sema.GetRequest{Name: "job", Line: 1})
		return err == nil && len(got.Line) == 1
	})
	gateway.stop() // the lock outlives the gateway
	_, addr = startGateway(t, nil, endpoints)
	redis = dialGateway(t, addr)
	redis.want("worker-1", "GET job")
	if out := lock.stdout.String(); out != "" {
		t.Fatalf("the command ran while a Redis client held the lock: %q", out)
	}

	redis.want(":1", "DEL job")
	lock.waitForStdout("running")
	redis.want("$-1", "SET job worker-2 NX PX 3600000")
	redis.do("DEL job") // must not release the lock of another kind of client
	redis.want("$-1", "SET job worker-2 NX PX 3600000")
	lock.signal(syscall.SIGTERM)
	lock.result()
	redis.want("+OK", "SET job worker-2 NX PX 3600000")
}

// The gateway starts and is live without a cluster, and becomes ready when the cluster does.
func TestRedisGatewayStartsBeforeCluster(t *testing.T) {
	t.Parallel()
	notify := filepath.Join(socketDir(t), "notify")
	metrics := loopback.FreeAddr()
	c := newNodes(t, 1)
	manager := listenAsManager(t, notify)
	p, addr := startGateway(t, []string{"NOTIFY_SOCKET=" + notify}, c.endpoints(), "--metrics-addr", metrics, "--log-format", "json")
	fetch := func(path string) string {
		resp, err := http.Get("http://" + metrics + path)
		must(t, err)
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		must(t, err)
		return fmt.Sprintf("%d %s", resp.StatusCode, body)
	}
	expectContains(t, manager.nextMessage(testutil.Timeout), "READY=1\n")
	expectContains(t, fetch("/livez"), "200 ok")
	expectContains(t, fetch("/readyz"), "503 ")
	p.waitForStderr(`"@message":"cluster is not available`)

	c.startAll()
	testutil.Until(t, "the gateway is ready", func() bool { return fetch("/readyz") == "200 ok\n" })
	redis := dialGateway(t, addr)
	redis.want("+OK", "SET job me NX PX 60000")
	exported := fetch("/metrics")
	expectContains(t, exported, "\ngo_goroutines ", "\nsema_redis_")
	for _, name := range regexp.MustCompile(`(?m)^# TYPE (sema_\w+)`).FindAllStringSubmatch(exported, -1) {
		if !strings.Contains(pages(t)["metrics.md"], "`"+name[1]+"`") {
			t.Errorf("docs/reference/metrics.md does not describe %s", name[1])
		}
	}
	if r := p.stop(); strings.Contains(r.stderr, "canceled the commands") {
		t.Error("an idle connection delayed the shutdown")
	}
	expectContains(t, manager.nextMessage(testutil.Timeout), "STOPPING=1\n")
}

// The gateway uses TLS on both sides, requires its password, and reloads its certificate.
func TestRedisGatewayWithTLSAndPassword(t *testing.T) {
	t.Parallel()
	s := startTLSCluster(t, 1)
	dir := t.TempDir()
	issue := func() {
		semanode(t, "cert", "gateway", "gateway", "--force", "--dir", dir, "--host", "127.0.0.1").mustSucceed(t)
	}
	semanode(t, "cert", "ca", "--dir", dir).mustSucceed(t)
	issue()
	password := filepath.Join(dir, "password")
	must(t, os.WriteFile(password, []byte("opensesame\n"), 0o600))
	must(t, os.Chmod(password, 0o644))
	p, addr := startGateway(t, nil, s.endpoints(), append(s.tlsFlags(), "--password-file", password,
		"--listen-tls-cert", filepath.Join(dir, "gateway.pem"), "--listen-tls-key", filepath.Join(dir, "gateway-key.pem"))...)
	ca, err := os.ReadFile(filepath.Join(dir, "ca.pem"))
	must(t, err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	dial := func() (redisConn, *x509.Certificate) {
		conn, err := tls.Dial("tcp", addr, &tls.Config{RootCAs: roots})
		must(t, err)
		return newRedisConn(t, conn), conn.ConnectionState().PeerCertificates[0]
	}
	redis, first := dial()
	redis.want("-NOAUTH", "SET job me NX PX 60000")
	redis.want("+OK", "AUTH opensesame")
	redis.want("+OK", "SET job me NX PX 60000")

	issue()
	p.signal(syscall.SIGHUP)
	testutil.Until(t, "the gateway presents the new certificate", func() bool {
		conn, cert := dial()
		conn.Close()
		return !cert.Equal(first)
	})
	redis.want("me", "GET job")
	log := p.stop().stderr
	expectContains(t, log, "other users can read "+password)
	if strings.Contains(log, "opensesame") {
		t.Error("the log contains the password")
	}
}

func TestRedisGatewayReloadsPassword(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "password")
	must(t, os.WriteFile(file, []byte("first"), 0o600))
	p, addr := startGateway(t, nil, loopback.FreeAddr(), "--password-file", file, "--rpc-timeout", "50ms")
	open := dialGateway(t, addr)
	open.want("+OK", "AUTH first")
	reload := func(logged string) {
		p.signal(syscall.SIGHUP)
		p.waitForStderr(logged)
		redis := dialGateway(t, addr)
		redis.want("-WRONGPASS", "AUTH first")
		redis.want("-NOAUTH", "PING")
		redis.want("+OK", "AUTH second")
		open.want("+PONG", "PING")
	}
	must(t, os.WriteFile(file, []byte("second"), 0o600))
	reload("reloaded the password")
	must(t, os.Truncate(file, 0))
	reload("invalid password file")
	must(t, os.Remove(file))
	reload("cannot read the password file")
	must(t, syscall.Mkfifo(file, 0o600))
	reload("only a regular file")
}

func TestRedisGatewayAppliesLimits(t *testing.T) {
	t.Parallel()
	_, addr := startGateway(t, nil, loopback.FreeAddr(), "--max-connections", "1", "--rpc-timeout", "50ms")
	dialGateway(t, addr).want("-", "SET job me NX PX 60000")
	second := dialGateway(t, addr)
	must(t, second.SetDeadline(time.Now().Add(testutil.Timeout)))
	expectContains(t, second.reply(), "-ERR")
}

func TestDevRunsRedisGateway(t *testing.T) {
	t.Parallel()
	path := filepath.Join(socketDir(t), "redis.sock")
	p, endpoints := startDev(t, "--nodes", "1", "--redis", "unix:"+path)
	p.waitForStdout("  unix:" + path + "\n")
	dialGateway(t, "unix:"+path).want("+OK", "SET job me NX PX 3600000")
	if code, got := (shell{t, endpoints}).json("acquire", "job"); code != exitBusy {
		t.Errorf("acquire exited with %d, want %d: %v", code, exitBusy, got)
	}
	p.stop()
	if _, err := os.Lstat(path); !os.IsNotExist(err) {
		t.Errorf("dev left its socket behind: %v", err)
	}
}

// The Compose profile and the Kubernetes example use existing flags.
func TestRedisGatewayManifestsMatchProgram(t *testing.T) {
	t.Parallel()
	var compose struct {
		Services map[string]struct{ Command any }
	}
	var deployment struct {
		Spec struct {
			Template struct {
				Spec struct {
					Sidecars []struct{ Args []string } `yaml:"initContainers"`
				}
			}
		}
	}
	for file, into := range map[string]any{"compose/compose.yaml": &compose, "kubernetes/example/redis-gateway.yaml": &deployment} {
		data, err := os.ReadFile("../../deploy/" + file)
		must(t, err)
		must(t, yaml.Unmarshal(data, into))
	}
	for _, args := range [][]string{
		strings.Fields(compose.Services["redis-gateway"].Command.(string)),
		deployment.Spec.Template.Spec.Sidecars[0].Args,
	} {
		cmd, rest, err := cli.NewRoot("semanode").Find(args)
		must(t, err)
		if err := cmd.ParseFlags(rest); err != nil || cmd.Name() != "redis-gateway" {
			t.Errorf("%v: command %s, error %v", args, cmd.Name(), err)
		}
	}
}
