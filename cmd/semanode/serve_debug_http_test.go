package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema/internal/lib/network/loopback"
)

// fetch sends a GET request and returns the status and the body.
func fetch(t *testing.T, url string) (code int, body string) {
	t.Helper()
	req, err := http.NewRequestWithContext(testContext(t), http.MethodGet, url, nil)
	must(t, err)
	resp, err := http.DefaultTransport.RoundTrip(req)
	must(t, err)
	defer resp.Body.Close()
	data, err := io.ReadAll(resp.Body)
	must(t, err)
	return resp.StatusCode, string(data)
}

// A node serves metrics, health checks and profiles on the configured ports, and rejects oversized and
// incomplete requests.
func TestServeDebugPorts(t *testing.T) {
	t.Parallel()
	metrics := loopback.FreeAddr()
	profiles := loopback.FreeAddr()
	p := start(t, serveArgs(t, "--metrics-addr", metrics, "--pprof-addr", profiles)...)
	p.waitForStdout("is ready")
	endless, err := net.Dial("tcp", metrics)
	must(t, err)
	defer endless.Close()
	_, err = io.WriteString(endless, "GET /metrics HTTP/1.1\r\nHost: ")
	must(t, err)
	for url, want := range map[string]string{
		metrics + "/metrics":                   "\nsema_has_leader 1\n",
		metrics + "/livez":                     "ok\n",
		metrics + "/readyz?verbose":            "[+] leader\n",
		profiles + "/debug/pprof/":             "goroutine",
		profiles + "/debug/pprof/heap?debug=1": "heap profile",
	} {
		code, body := fetch(t, "http://"+url)
		if code != http.StatusOK || !strings.Contains(body, want) {
			t.Errorf("%s: %d without %q: %.300s", url, code, want, body)
		}
	}
	_, body := fetch(t, "http://"+metrics+"/metrics")
	expectContains(t, body, "go_goroutines", "process_cpu_seconds_total", "sema_build_info{")
	if code, _ := fetch(t, "http://"+metrics+"/debug/pprof/"); code != http.StatusNotFound {
		t.Errorf("the metrics port returned %d for profiles, want 404", code)
	}
	t.Run("oversized header", func(t *testing.T) {
		conn, err := net.Dial("tcp", metrics)
		must(t, err)
		defer conn.Close()
		go func() { // returns when the connection is closed
			_, _ = io.WriteString(conn, "GET /metrics HTTP/1.1\r\nHost: a\r\nX: "+strings.Repeat("x", 1<<16)+"\r\n\r\n")
		}()
		line, _ := bufio.NewReader(conn).ReadString('\n')
		if !strings.Contains(line, "431") {
			t.Errorf("got status line %q, want 431", line)
		}
	})
	must(t, endless.SetReadDeadline(time.Now().Add(time.Minute)))
	if _, err := io.ReadAll(endless); err != nil {
		t.Errorf("a connection with an incomplete header was not closed: %v", err)
	}
	p.stop()
}

// At the connection limit, the server closes old connections, so a health probe is always served.
func TestDebugConnsAreBounded(t *testing.T) {
	t.Parallel()
	metrics := loopback.FreeAddr()
	p := start(t, serveArgs(t, "--metrics-addr", metrics)...)
	p.waitForStdout("is ready")
	probe := func() {
		if code, _ := fetch(t, "http://"+metrics+"/livez"); code != http.StatusOK {
			t.Errorf("livez: %d", code)
		}
	}
	for range 3 * maxDebugConns { // idle connections
		conn, err := net.Dial("tcp", metrics)
		must(t, err)
		defer conn.Close()
	}
	probe()
	for range 2 * maxDebugConns { // connections that send a request with a body that never ends
		conn, err := net.Dial("tcp", metrics)
		must(t, err)
		defer conn.Close()
		_, _ = fmt.Fprintf(conn, "GET /livez HTTP/1.1\r\nHost: n1\r\nContent-Length: 1000\r\n\r\n") // the server may close it
	}
	probe()
	var keptAlive []net.Conn
	for range 2 * maxDebugConns { // connections that stay open after a request
		conn, err := net.Dial("tcp", metrics)
		must(t, err)
		defer conn.Close()
		_, err = fmt.Fprintf(conn, "GET /livez HTTP/1.1\r\nHost: n1\r\n\r\n")
		must(t, err)
		// Only the limit can close a connection before this deadline: the idle timeout is a minute.
		must(t, conn.SetReadDeadline(time.Now().Add(45*time.Second)))
		_, err = conn.Read(make([]byte, 1))
		must(t, err)
		keptAlive = append(keptAlive, conn)
	}
	probe()
	if _, err := io.ReadAll(keptAlive[0]); errors.Is(err, os.ErrDeadlineExceeded) {
		t.Error("the oldest connection is still open")
	}
}

func TestServeRejectsInvalidDebugAddrs(t *testing.T) {
	t.Parallel()
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer taken.Close()
	for _, tc := range []struct {
		flag, addr string
		code       int
		want       []string
	}{
		{"--pprof-addr", "0.0.0.0:7391", exitUsage, []string{"pprof-addr", "loopback"}},
		{"--pprof-addr", "10.0.0.1:7391", exitUsage, []string{"pprof-addr", "loopback"}},
		{"--pprof-addr", ":7391", exitUsage, []string{"pprof-addr", "loopback"}},
		{"--pprof-addr", "localhost", exitUsage, []string{"pprof-addr", "HOST:PORT"}},
		{"--metrics-addr", "7390", exitUsage, []string{"metrics-addr", "HOST:PORT"}},
		{"--metrics-addr", taken.Addr().String(), exitFailed, []string{"metrics address", "address already in use"}},
		{"--pprof-addr", taken.Addr().String(), exitFailed, []string{"pprof address", "address already in use"}},
	} {
		args := serveArgs(t, "--log-level", "warn", tc.flag, tc.addr)
		var r result
		if tc.code == exitUsage {
			r = runInProcess(t, nil, args...)
		} else {
			r = semanode(t, args...)
		}
		expectContains(t, r.mustFail(t, tc.code), tc.want...)
	}
}
