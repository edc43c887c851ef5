// Package httpproxy is a reverse proxy that understands the HTTP API and gRPC. It injects the faults of such a proxy:
// it buffers responses, or returns the result of another request. It can also balance requests among nodes.
package httpproxy

import (
	"bytes"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"strconv"
	"strings"
	"sync/atomic"
)

// Proxy forwards each request to one node, with the HTTP version of that request. Like Caddy and Traefik, it
// completes handshakes itself and adds a Date header to each response. Its methods are safe for concurrent use.
type Proxy struct {
	addr         string
	server       http.Server
	http1, http2 http.Transport

	buffering    atomic.Bool
	buffered     atomic.Int64
	substitution atomic.Pointer[Substitution]
}

// Listen starts a proxy from addr to target. The caller must call Close, unless there is an error.
func Listen(addr, target string) (*Proxy, error) {
	return listen(addr, func() string { return target })
}

// listen starts a proxy that calls selectTarget for each request.
func listen(addr string, selectTarget func() string) (*Proxy, error) {
	listener, err := net.Listen("tcp", addr)
	if err != nil {
		return nil, err
	}
	p := &Proxy{addr: addr}
	p.http2.Protocols = new(http.Protocols)
	p.http2.Protocols.SetUnencryptedHTTP2(true)
	p.server.Protocols = new(http.Protocols)
	p.server.Protocols.SetHTTP1(true)
	p.server.Protocols.SetUnencryptedHTTP2(true)
	p.server.ErrorLog = log.New(io.Discard, "", 0) // clients abandon requests all the time
	p.server.Handler = &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme = "http"
			r.Out.URL.Host = selectTarget()
		},
		Transport:      roundTripper(p.roundTrip),
		ModifyResponse: p.modify,
		FlushInterval:  -1, // after each write
		ErrorLog:       p.server.ErrorLog,
	}
	go p.server.Serve(listener) // returns at Close
	return p, nil
}

// Addr returns the address on which the proxy listens.
func (p *Proxy) Addr() string { return p.addr }

// Close closes all connections.
func (p *Proxy) Close() {
	_ = p.server.Close() // only closing the listener can fail
	p.http1.CloseIdleConnections()
	p.http2.CloseIdleConnections()
}

// Buffer makes the proxy hold back each further response of the HTTP API, including its head, until it is complete.
// gRPC is exempt, because it cannot work through such a proxy.
func (p *Proxy) Buffer() { p.buffering.Store(true) }

// Buffered returns how many responses to acquires the proxy has held back.
func (p *Proxy) Buffered() int { return int(p.buffered.Load()) }

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

func (p *Proxy) roundTrip(r *http.Request) (*http.Response, error) {
	if r.ProtoMajor == 2 {
		return p.http2.RoundTrip(r)
	}
	return p.http1.RoundTrip(r)
}

func (p *Proxy) modify(resp *http.Response) error {
	contentType := resp.Header.Get("Content-Type")
	switch {
	case strings.HasPrefix(contentType, "application/grpc"):
		p.substituteMessages(resp)
		return nil
	case strings.HasPrefix(contentType, "application/x-ndjson"):
		p.substituteLines(resp)
	case strings.HasPrefix(contentType, "application/json"):
		if err := p.substituteBody(resp); err != nil {
			return err
		}
	}
	if !p.buffering.Load() {
		return nil
	}
	if resp.Request.URL.Path == "/v1/acquire" {
		p.buffered.Add(1)
	}
	body, err := readBody(resp)
	setBody(resp, body)
	return err
}

func readBody(resp *http.Response) ([]byte, error) {
	defer resp.Body.Close()
	return io.ReadAll(resp.Body)
}

func setBody(resp *http.Response, body []byte) {
	resp.Body = io.NopCloser(bytes.NewReader(body))
	resp.ContentLength = int64(len(body))
	resp.Header.Set("Content-Length", strconv.Itoa(len(body)))
}

// pieceReader is a body that is rewritten piece by piece as it arrives.
type pieceReader struct {
	io.Closer
	next    func() ([]byte, error)
	pending []byte
}

func (r *pieceReader) Read(buf []byte) (n int, err error) {
	if len(r.pending) == 0 {
		if r.pending, err = r.next(); err != nil {
			return 0, err
		}
	}
	n = copy(buf, r.pending)
	r.pending = r.pending[n:]
	return n, nil
}
