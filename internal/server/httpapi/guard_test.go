package httpapi

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semanode/sema/internal/testutil"
)

// echo responds with the request body.
var echo = bodyHandler(func(w http.ResponseWriter, _ *http.Request, body []byte) { _, _ = w.Write(body) })

// parseError returns the status and the error of a response. It fails the test if the error is not
// JSON.
func parseError(t *testing.T, resp *http.Response) (status int, code, message string) {
	t.Helper()
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusOK {
		return resp.StatusCode, "", ""
	}
	var decoded struct {
		Error struct{ Code, Message string }
	}
	if err := json.NewDecoder(resp.Body).Decode(&decoded); err != nil || decoded.Error.Message == "" {
		t.Errorf("%s: %+v, %v", resp.Status, decoded, err)
	}
	return resp.StatusCode, decoded.Error.Code, decoded.Error.Message
}

func TestGuardRejectsForeignSites(t *testing.T) {
	t.Parallel()
	g := newGuard([]string{"N1.example.com:7362", ":7362", "", "*.Corp.example:80"}, nil, new(api).admit, echo)
	for _, tc := range []struct {
		request string // method, URL
		headers string // NAME: VALUE, ...
		want    int
	}{
		{"GET http://127.0.0.1:7362/v1/list", "", 200},
		{"GET http://[::1]:7362/v1/list", "", 200},
		{"GET http://[fe80::1]/v1/list", "", 200},
		{"GET http://localhost/v1/list", "", 200},
		{"GET http://LocalHost.:7362/v1/list", "", 200},
		{"GET http://n1.example.com:7362/v1/list", "", 200},
		{"GET http://n1.example.com/v1/list", "", 200},
		{"POST http://10.0.0.1:7362/v1/acquire", "", 200},
		{"POST http://sema:7362/v1/acquire", "", 200}, // in a container network
		{"GET http://host.docker.internal:7362/v1/list", "", 200},
		{"GET http://semanode.sema.svc.cluster.local.:7362/v1/list", "", 200},
		{"GET http://Sema.Localhost/v1/list", "", 200},
		{"GET http://pi.home.arpa/v1/list", "", 200},
		{"GET http://a.b.corp.example/v1/list", "", 200},

		{"GET http://corp.example/v1/list", "", 421},
		{"GET http://notcorp.example/v1/list", "", 421},
		{"GET http://a.n1.example.com/v1/list", "", 421},
		{"GET http://a.internal.example.com/v1/list", "", 421},
		{"GET http://example.notlocal/v1/list", "", 421},
		{"GET http://example.com/v1/list", "X-Forwarded-Host: localhost, Sema-UI: 1", 421},
		{"GET http://example.com:7362/v1/list", "", 421},
		{"GET http://localhost.example.com/v1/list", "", 421},
		{"GET http://127.0.0.1.example.com/v1/list", "", 421},
		{"POST http://rebound.example.com:7362/v1/acquire", "Origin: http://rebound.example.com:7362", 421},
		{"GET https://any.example.com/v1/list", "", 200}, // the certificate restricts the names

		{"POST http://127.0.0.1:7362/v1/acquire", "Origin: http://127.0.0.1:7362, Sec-Fetch-Site: same-origin", 200},
		{"GET http://127.0.0.1:7362/v1/list", "Sec-Fetch-Site: none, Sec-Fetch-Mode: navigate, Sec-Fetch-Dest: document", 200},
		{"GET http://127.0.0.1:7362/v1/list", "Sec-Fetch-Site: cross-site", 403},
		{"GET http://127.0.0.1:7362/v1/list", "Sec-Fetch-Site: same-site", 403}, // another port of this machine
		{"POST http://127.0.0.1:7362/v1/acquire", "Sec-Fetch-Site: cross-site", 403},
		{"POST https://n1.example.com/v1/acquire", "Sec-Fetch-Site: cross-site", 403},
		{"OPTIONS http://127.0.0.1:7362/v1/acquire", "Origin: http://example.com", 403},
		{"POST http://10.0.0.1:7362/v1/acquire", "Origin: http://example.com", 403}, // browsers send no Sec-Fetch-Site there
		{"GET http://10.0.0.1:7362/v1/list", "Origin: http://example.com", 403},
		{"POST http://10.0.0.1:7362/v1/acquire", "Origin: null", 403}, // a page in a file, or in a sandbox

		// A proxy has replaced the Host header, or removed its port.
		{"POST http://127.0.0.1:7362/v1/acquire", "Origin: http://10.0.0.9:8080, Sema-UI: 1", 200},
		{"POST http://10.0.0.9/v1/acquire", "Origin: http://10.0.0.9:8080, Sema-UI: 1", 200},
		{"POST http://127.0.0.1:7362/v1/acquire", "Origin: http://locks.corp.example, Sema-UI: 1", 200},
		{"POST https://n1.example.com/v1/acquire", "Origin: http://locks.internal, Sema-UI: 1", 200},
		{"GET http://127.0.0.1:7362/page/main.js", "Origin: http://10.0.0.9:8080", 200},
		{"GET http://127.0.0.1:7362/v1/list", "Origin: http://10.0.0.9:8080", 403},
		{"POST http://127.0.0.1:7362/v1/acquire", "Origin: http://10.0.0.9:8080", 403},
		{"POST http://127.0.0.1:7362/v1/acquire", "Origin: http://locks.corp.example", 403},
		{"POST http://127.0.0.1:7362/v1/acquire", "Origin: http://rebound.example.com, Sema-UI: 1", 403},
		{"POST https://n1.example.com/v1/acquire", "Origin: http://rebound.example.com, Sema-UI: 1", 403},
		{"POST http://127.0.0.1:7362/v1/acquire", "Origin: null, Sema-UI: 1", 403},
		{"POST http://127.0.0.1:7362/v1/acquire", "Origin: http://10.0.0.9, Sema-UI: 1, Sec-Fetch-Site: cross-site", 403},
		{"OPTIONS http://127.0.0.1:7362/v1/acquire", "Origin: http://10.0.0.9, Access-Control-Request-Headers: sema-ui", 403},

		{"GET http://127.0.0.1:7362/", "Sec-Fetch-Site: cross-site, Sec-Fetch-Mode: navigate, Sec-Fetch-Dest: document", 200}, // a link
		{"GET http://127.0.0.1:7362/", "Sec-Fetch-Site: cross-site, Sec-Fetch-Mode: navigate, Sec-Fetch-Dest: iframe", 403},
		{"GET http://127.0.0.1:7362/v1/list", "Sec-Fetch-Site: cross-site, Sec-Fetch-Mode: navigate, Sec-Fetch-Dest: document", 403},
		{"POST http://127.0.0.1:7362/", "Sec-Fetch-Site: cross-site, Sec-Fetch-Mode: navigate, Sec-Fetch-Dest: document", 403},
	} {
		method, url, _ := strings.Cut(tc.request, " ")
		r := httptest.NewRequest(method, url, nil)
		for header := range strings.SplitSeq(tc.headers, ", ") {
			if name, value, ok := strings.Cut(header, ": "); ok {
				r.Header.Set(name, value)
			}
		}
		w := httptest.NewRecorder()
		g.ServeHTTP(w, r)
		resp := w.Result()
		status, _, message := parseError(t, resp)
		if status != tc.want {
			t.Errorf("%s, %s: %d, want %d", tc.request, tc.headers, status, tc.want)
		}
		if status == http.StatusMisdirectedRequest && !strings.Contains(message, "--allowed-hosts") {
			t.Errorf("%s: %q does not name the setting", tc.request, message)
		}
		if resp.Header.Get("Access-Control-Allow-Origin") != "" || resp.Header.Get("X-Content-Type-Options") != "nosniff" {
			t.Errorf("%s: %v", tc.request, resp.Header)
		}
	}
}

// An oversized body is rejected, even if its length is not known in advance.
func TestGuardLimitsBodySize(t *testing.T) {
	testutil.Slow(t) // net/http lingers for 500 ms after an oversized body
	t.Parallel()
	server := httptest.NewServer(newGuard(nil, nil, new(api).admit, echo))
	defer server.Close()
	for size, want := range map[int]int{0: 200, 1: 200, maxRequestBytes: 200, maxRequestBytes + 1: 413, 2 * maxRequestBytes: 413} {
		for _, known := range []bool{true, false} {
			var body io.Reader = strings.NewReader(strings.Repeat("a", size))
			if !known {
				body = io.MultiReader(body)
			}
			resp, err := server.Client().Post(server.URL, "text/plain", body)
			if err != nil {
				t.Errorf("%d bytes: %v", size, err)
				continue
			}
			if status, _, message := parseError(t, resp); status != want {
				t.Errorf("%d bytes: %d %s, want %d", size, status, message, want)
			}
		}
	}
}

// pipeListener is a listener for in-memory connections.
type pipeListener struct {
	conns  chan net.Conn
	closed chan struct{}
}

func (l pipeListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}
func (l pipeListener) Close() error   { close(l.closed); return nil }
func (l pipeListener) Addr() net.Addr { return &net.TCPAddr{} }

// A client that does not finish its body gets an error and is disconnected. The limit does not apply to
// waiting for the response.
func TestGuardLimitsBodyTime(t *testing.T) {
	t.Parallel()
	for _, refused := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			lis := pipeListener{make(chan net.Conn, 1), make(chan struct{})}
			long := bodyHandler(func(w http.ResponseWriter, r *http.Request, body []byte) {
				select {
				case <-time.After(time.Hour):
				case <-r.Context().Done():
					t.Error("the request ended")
				}
				echo(w, r, body)
			})
			server := &http.Server{Handler: newGuard(nil, nil, new(api).admit, long)}
			done := make(chan struct{})
			go func() {
				defer close(done)
				_ = server.Serve(lis)
			}()
			near, far := net.Pipe()
			lis.conns <- far
			start := time.Now()
			host := "127.0.0.1"
			if refused { // the server still reads the rest of the body
				host = "example.com"
			}
			if _, err := fmt.Fprintf(near, "POST / HTTP/1.1\r\nHost: %s\r\nContent-Length: 10\r\n\r\n12345", host); err != nil {
				t.Fatal(err)
			}
			response := bufio.NewReader(near)
			_, err := response.Peek(1)
			wrongTime := !refused && time.Since(start) != bodyTime
			if err != nil || wrongTime {
				t.Errorf("the response began after %v, want %v: %v", time.Since(start), bodyTime, err)
			}
			body, err := io.ReadAll(response) // package http may linger before it closes the connection
			wrongError := err != nil && !errors.Is(err, os.ErrDeadlineExceeded)
			if took := time.Since(start); took < bodyTime || took > bodyTime+time.Second || wrongError {
				t.Errorf("%q after %v, %v", body, took, err)
			}
			want := "408"
			if refused {
				want = "421"
			}
			if !strings.Contains(string(body), " "+want+" ") {
				t.Errorf("%q, want %s", body, want)
			}
			near, far = net.Pipe()
			lis.conns <- far
			if _, err := io.WriteString(near, "POST /v1/acquire HTTP/1.1\r\nHost: 127.0.0.1\r\nConnection: close\r\nContent-Length: 5\r\n\r\n12345"); err != nil {
				t.Fatal(err)
			}
			if body, err := io.ReadAll(near); err != nil || !strings.HasSuffix(string(body), "12345") {
				t.Errorf("%q, %v", body, err)
			}
			_ = server.Close()
			<-done
		})
	}
}
