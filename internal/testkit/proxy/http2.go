package proxy

import (
	"bytes"
	"io"
	"net"
	"slices"
)

const (
	http2Preface = "PRI * HTTP/2.0\r\n"
	badRequest   = "HTTP/1.1 400 Bad Request\r\nConnection: close\r\nContent-Length: 0\r\n\r\n"
)

// RejectHTTP2 makes the proxy respond to the HTTP/2 preface of each new connection as an HTTP/1.1 proxy does: with
// status 400. Faults do not apply to these connections.
func (p *Proxy) RejectHTTP2() { p.rejectHTTP2.Store(true) }

// Rejected returns how many HTTP/2 connections the proxy has rejected.
func (p *Proxy) Rejected() int { return int(p.rejected.Load()) }

// SentOverHTTP2 reports whether the requests of an HTTP/2 connection have contained the text.
func (p *Proxy) SentOverHTTP2(text string) bool {
	return slices.ContainsFunc(p.connections(), func(c *conn) bool {
		requests := c.mirror.requests()
		return isHTTP2(requests) && bytes.Contains(requests, []byte(text))
	})
}

func isHTTP2(requests []byte) bool { return bytes.HasPrefix(requests, []byte(http2Preface)) }

// reject responds with status 400. It then reads until the client closes the connection, because closing it with unread
// data would send a reset, which can overtake the response.
func (c *conn) reject() {
	c.proxy.rejected.Add(1)
	_, _ = io.WriteString(c.client, badRequest)
	_ = c.client.(*net.TCPConn).CloseWrite()
	_, _ = io.Copy(io.Discard, c.client)
}
