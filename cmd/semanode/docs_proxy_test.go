//go:build unix

package main

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/semanode/sema/internal/lib/network/loopback"
	"github.com/semanode/sema/internal/testutil"
)

// nginxMain is the main configuration around the documented http block. It keeps all files in the prefix directory.
const nginxMain = `daemon off; master_process off; pid nginx.pid; error_log stderr;
events {}
http {
access_log off; client_body_temp_path tmp; proxy_temp_path tmp; fastcgi_temp_path tmp; uwsgi_temp_path tmp; scgi_temp_path tmp;
%s}
`

// haproxyDefaults precedes the documented sections. Its settings do not suit Sema, so those sections must override them.
const haproxyDefaults = `defaults
  mode tcp
  balance source
  retries 0
  timeout connect 1ms
  timeout client 1ms
  timeout server 1ms
  timeout check 1h
  option httpchk GET /health
  http-check expect status 204
  default-server check
`

// upstream holds the addresses that replace those of one node in a documented configuration.
type upstream struct{ grpc, metrics string }

// startUpstreams starts n nodes that serve /readyz, and returns their addresses. The nodes advertise a closed port, so
// clients cannot bypass the proxy.
func startUpstreams(t *testing.T, n int, flags ...string) (*nodes, []upstream) {
	t.Helper()
	c := newNodes(t, n, append([]string{"--grpc-advertise", loopback.FreeAddr()}, flags...)...)
	var upstreams []upstream
	for i := range n {
		c.metrics = append(c.metrics, loopback.FreeAddr())
		upstreams = append(upstreams, upstream{c.grpc[i], c.metrics[i]})
	}
	c.startAll()
	return c, upstreams
}

// startUpstream starts a single node, and returns three upstreams. The first refuses connections but passes its health
// check, like a node that has just crashed. The other two are the running node.
func startUpstream(t *testing.T, flags ...string) []upstream {
	t.Helper()
	_, running := startUpstreams(t, 1, flags...)
	crashed := upstream{grpc: loopback.FreeAddr(), metrics: running[0].metrics}
	return []upstream{crashed, running[0], running[0]}
}

// replaceUpstreams replaces the client addresses and health check ports of the nodes in a documented configuration.
func replaceUpstreams(t *testing.T, config string, upstreams []upstream) string {
	t.Helper()
	for i, node := range upstreams {
		_, checkPort, err := net.SplitHostPort(node.metrics)
		must(t, err)
		documented := fmt.Sprintf("10.0.0.%d:7362", i+1)
		config = strings.ReplaceAll(config, documented+" check port 7390", node.grpc+" check port "+checkPort)
		config = strings.ReplaceAll(config, documented, node.grpc)
	}
	if strings.Contains(config, "port 7390") {
		t.Fatal("the configuration has a health check port that this test does not replace")
	}
	return config
}

// startProxy is like startCheckingProxy, but HAProxy does not close connections because a busy machine delays a health check.
func startProxy(t *testing.T, program string, upstreams []upstream, edits ...string) (api httpEndpoint, grpcAddr string) {
	t.Helper()
	return startCheckingProxy(t, program, upstreams, append([]string{"inter 1s", "inter 1m", "check 1s", "check 1m"}, edits...)...)
}

// startCheckingProxy runs nginx or haproxy with the configuration from docs/operating/proxies.md. Edits are pairs of old
// and new text.
func startCheckingProxy(t *testing.T, program string, upstreams []upstream, edits ...string) (api httpEndpoint, grpcAddr string) {
	t.Helper()
	config, addr, grpcAddr := documentedProxyConfig(t, program, upstreams)
	runProxy(t, program, strings.NewReplacer(edits...).Replace(config), addr)
	return httpEndpoint{t, addr}, grpcAddr
}

// documentedProxyConfig returns a configuration from docs/operating/proxies.md, and the local addresses on which it listens.
func documentedProxyConfig(t *testing.T, program string, upstreams []upstream) (config, addr, grpcAddr string) {
	t.Helper()
	block := regexp.MustCompile("(?s)```" + program + "\n(.*?)```").FindStringSubmatch(pages(t)["proxies.md"])
	if block == nil {
		t.Fatalf("docs/operating/proxies.md has no configuration for %s", program)
	}
	addr = loopback.FreeAddr()
	grpcAddr = addr
	if program == "nginx" {
		grpcAddr = loopback.FreeAddr()
	}
	config = replaceUpstreams(t, block[1], upstreams)
	config = strings.NewReplacer("10.0.0.9:8080", addr, "10.0.0.9:8081", grpcAddr).Replace(config)
	for _, match := range regexp.MustCompile(`\S*:\d+`).FindAllString(config, -1) {
		if !strings.HasPrefix(match, "127.") {
			t.Fatalf("the configuration has the address %s, which this test does not replace", match)
		}
	}
	config = strings.ReplaceAll(config, "90s", "1h") // a timeout must not pass for a forwarded disconnect
	return config, addr, grpcAddr
}

// runProxy runs nginx or haproxy until the test ends, and waits until it listens on addr.
func runProxy(t *testing.T, program, config, addr string) {
	t.Helper()
	binary, err := exec.LookPath(program)
	if err != nil {
		binary, err = exec.LookPath("/usr/sbin/" + program)
	}
	if err != nil {
		testutil.Missing(t, "PROXIES", "%s is not installed (apt-get install %[1]s)", program)
	}

	dir := t.TempDir()
	file := filepath.Join(dir, "proxy.conf")
	var args []string
	if program == "nginx" {
		config = fmt.Sprintf(nginxMain, config)
		args = []string{"-p", dir, "-c", file}
	} else {
		config = haproxyDefaults + config
		args = []string{"-db", "-n", "100", "-f", file}
	}
	must(t, os.WriteFile(file, []byte(config), 0o600))

	// The shell kills the proxy when its stdin closes, even if the test process crashes.
	cmd := exec.Command("sh", append([]string{"-c", `"$@" & pid=$!; read -r _; kill -9 $pid; wait $pid`, "sh", binary}, args...)...)
	var log testutil.Buffer
	cmd.Stdout, cmd.Stderr = &log, &log
	stdin, err := cmd.StdinPipe()
	must(t, err)
	must(t, cmd.Start())
	t.Cleanup(func() {
		stdin.Close()
		_ = cmd.Wait() // fails because the proxy was killed
		if t.Failed() {
			t.Logf("%s:\n%s", program, log.String())
		}
	})
	testutil.Until(t, program+" is listening", func() bool {
		conn, err := net.Dial("tcp", addr)
		return err == nil && conn.Close() == nil
	})
}

// httpEndpoint sends requests to a node or a proxy.
type httpEndpoint struct {
	t    *testing.T
	addr string
}

// do sends a POST if there is a body, and otherwise a GET. Headers have the form "Name: value".
func (e httpEndpoint) do(ctx context.Context, path, body string, headers ...string) (*http.Response, error) {
	method := http.MethodGet
	if body != "" {
		method = http.MethodPost
	}
	r, err := http.NewRequestWithContext(ctx, method, "http://"+e.addr+path, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	for _, header := range headers {
		name, value, _ := strings.Cut(header, ": ")
		r.Header.Set(name, value)
	}
	r.Host = r.Header.Get("Host")
	return http.DefaultClient.Do(r)
}

// expect sends a request, checks the status, and returns the response body.
func (e httpEndpoint) expect(status int, path, body string, headers ...string) string {
	e.t.Helper()
	ctx, cancel := context.WithTimeout(e.t.Context(), testutil.Timeout)
	defer cancel()
	resp, err := e.do(ctx, path, body, headers...)
	must(e.t, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	must(e.t, err)
	if resp.StatusCode != status {
		e.t.Fatalf("%s %s %q: got %d %s, want %d", path, body, headers, resp.StatusCode, text, status)
	}
	return string(text)
}

// acquire acquires a lock and returns the body of the request that releases it.
func (e httpEndpoint) acquire(name string) (release string) {
	e.t.Helper()
	var lock struct{ Token string }
	must(e.t, json.Unmarshal([]byte(e.expect(200, "/v1/acquire", fmt.Sprintf(`{"name":%q,"timeout":"PT1H"}`, name))), &lock))
	return fmt.Sprintf(`{"name":%q,"token":%q}`, name, lock.Token)
}

// wait starts a waiting acquire and returns a function that disconnects it.
func (e httpEndpoint) wait(fields string) (disconnect func()) {
	ctx, cancel := context.WithCancel(e.t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		if resp, err := e.do(ctx, "/v1/acquire", `{"wait":"1h","timeout":"1h",`+fields+`}`); err == nil {
			resp.Body.Close()
		}
	}()
	disconnect = func() { cancel(); <-done }
	e.t.Cleanup(disconnect)
	return disconnect
}

// awaitQueue waits until exactly these owners are queued for a lock.
func (e httpEndpoint) awaitQueue(name string, owners ...string) {
	e.t.Helper()
	type waiter struct{ Owner string }
	testutil.Until(e.t, fmt.Sprintf("the queue of %s is %q", name, owners), func() bool {
		var lock struct{ Line []waiter }
		must(e.t, json.Unmarshal([]byte(e.expect(200, "/v1/get?line=10&name="+name, "")), &lock))
		return slices.EqualFunc(lock.Line, owners, func(w waiter, owner string) bool { return w.Owner == owner })
	})
}

// The documented proxy configurations forward requests, disconnects and watch events, and preserve the
// protection against cross-site requests.
func TestDocumentedProxies(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	for _, program := range []string{"nginx", "haproxy"} {
		t.Run(program, func(t *testing.T) {
			t.Parallel()
			upstreams := startUpstream(t, "--allowed-hosts", "locks.example.com")
			proxy, _ := startProxy(t, program, upstreams)

			release := proxy.acquire("job")
			disconnect := proxy.wait(`"name":"job","owner":"gone"`)
			proxy.awaitQueue("job", "gone")
			disconnect()
			proxy.awaitQueue("job")

			ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
			defer cancel()
			watch, err := proxy.do(ctx, "/v1/watch", "")
			must(t, err)
			defer watch.Body.Close()
			lines := bufio.NewScanner(watch.Body)
			for lines.Scan() && !strings.HasPrefix(lines.Text(), "data: ") { // keepalives precede a slow first state
			}
			expectContains(t, lines.Text(), `data: {"restart":true`)

			proxy.expect(200, "/", "", "Host: locks.example.com:8080")
			proxy.expect(421, "/v1/list", "", "Host: rebound.example.com:8080")
			proxy.expect(403, "/v1/force-release", release, "Host: locks.example.com:8080", "Origin: http://locks.example.com")
			proxy.expect(200, "/v1/force-release", release, "Host: locks.example.com:8080", "Origin: http://locks.example.com:8080")
		})
	}
}

// By default, nginx replaces the Host header, so the Origin of the web UI's requests does not match it.
func TestWebUIBehindPlainNginx(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	upstreams := startUpstream(t, "--allowed-hosts", "locks.example.com")
	proxy, _ := startProxy(t, "nginx", upstreams, "proxy_set_header", "#")

	proxy.expect(200, "/page/api.js", "", "Origin: http://"+proxy.addr)
	release := proxy.acquire("job")
	proxy.expect(403, "/v1/force-release", release, "Origin: http://"+proxy.addr)
	expectContains(t, proxy.expect(403, "/v1/force-release", release, "Origin: http://rebound.example.com", "Sema-UI: 1"), "--allowed-hosts")
	proxy.expect(200, "/v1/force-release", release, "Origin: http://"+proxy.addr, "Sema-UI: 1")
	proxy.expect(200, "/v1/force-release", proxy.acquire("job"), "Origin: http://locks.example.com", "Sema-UI: 1")
}

// A client keeps its queue position when it splits a wait as docs/clients/http.md describes.
func TestSplitHTTPWaitKeepsQueuePosition(t *testing.T) {
	t.Parallel()
	node := httpEndpoint{t, startEmbeddedNode(t).GRPCAddr()}
	const first = `"name":"job","owner":"first","attempt":"6f1c"`
	release := node.acquire("job")
	disconnect := node.wait(first)
	node.awaitQueue("job", "first")
	node.wait(`"name":"job","owner":"second"`)
	node.awaitQueue("job", "first", "second")
	disconnect()
	node.wait(first)
	node.expect(200, "/v1/release", release)
	node.expect(200, "/v1/acquire", `{"wait":"1m","timeout":"1h",`+first+`}`)
	node.awaitQueue("job", "second")
}

func TestAllowedHostsSetting(t *testing.T) {
	t.Parallel()
	for source, env := range map[string]string{
		"environment": "SEMANODE_ALLOWED_HOSTS=locks.example.com, *.sema.svc",
		"file":        "SEMANODE_CONFIG=" + configFile(t, "allowed-hosts: [locks.example.com, '*.sema.svc']\n"),
	} {
		t.Run(source, func(t *testing.T) {
			t.Parallel()
			c := newNodes(t, 1)
			startEnv(t, []string{env}, c.args(0)...).waitForStdout("is ready")
			node := httpEndpoint{t, c.grpc[0]}
			node.expect(200, "/v1/list", "", "Host: locks.example.com")
			node.expect(200, "/v1/list", "", "Host: semanode.sema.svc:7362")
			node.expect(421, "/v1/list", "", "Host: example.com")
		})
	}
	r := runInProcess(t, nil, append(newNodes(t, 1).args(0), "--allowed-hosts", "*")...)
	expectContains(t, r.stderr, "allowed-hosts", "*.example.com")
}
