package clientport

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"strings"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

// A first request that takes more bytes or reads to arrive is left to gRPC.
const maxFirstBytes, maxFirstReads = 8 << 10, 16

// The code is not INVALID, because clients would then not try their other endpoints.
const http1Required = `{"error":{"code":"HTTP1_REQUIRED","message":"the HTTP API requires HTTP/1.1, but this request arrived over HTTP/2: ` +
	`configure the client or proxy to use HTTP/2 only for gRPC"}}` + "\n"

// firstRequest detects an HTTP/2 connection that starts with a request other than gRPC, to which grpc-go would respond
// with an empty 415. Later requests are not checked, because that would decode the headers of every call twice.
type firstRequest struct {
	received  []byte
	readsLeft int
}

// scan consumes the next bytes. If they complete the first request's headers, and it is not gRPC, scan returns its stream.
func (f *firstRequest) scan(b []byte) (stream uint32) {
	if f.readsLeft == 0 {
		f.received = nil
		return 0
	}
	f.readsLeft--
	f.received = append(f.received, b[:min(len(b), maxFirstBytes-len(f.received))]...)
	frames := http2.NewFramer(nil, bytes.NewReader(bytes.TrimPrefix(f.received, []byte(http2.ClientPreface))))
	frames.SetMaxReadFrameSize(maxFirstBytes)
	frames.ReadMetaHeaders = hpack.NewDecoder(4096, nil)
	frames.MaxHeaderListSize = maxFirstBytes
	isGRPC := func(h hpack.HeaderField) bool {
		return h.Name == "content-type" && strings.HasPrefix(h.Value, "application/grpc")
	}
	for frame, err := frames.ReadFrame(); err == nil; frame, err = frames.ReadFrame() {
		if request, ok := frame.(*http2.MetaHeadersFrame); ok {
			*f = firstRequest{}
			if request.Truncated || request.PseudoValue("method") == "HEAD" || slices.ContainsFunc(request.Fields, isGRPC) {
				return 0
			}
			return request.StreamID
		}
	}
	return 0 // incomplete, or malformed, which gRPC reports
}

// requireHTTP1 rejects the first request, and returns the error that ends the connection. gRPC has seen no request, so
// it has sent no headers, and the peer may safely repeat its other requests.
func (c *Conn) requireHTTP1(stream uint32) error {
	// These HPACK literals take the names :status and content-type from the static table.
	const headers = "\x08\x03415" + "\x0f\x10\x10application/json"
	c.logHangup(errors.New("HTTP API request over HTTP/2: configure the client or proxy to use HTTP/1.1"))
	defer awaitHangup(c.Conn, nil)
	frames := http2.NewFramer(c.Conn, nil)
	return errors.Join(io.EOF, c.SetWriteDeadline(time.Now().Add(nextBytesTime)),
		frames.WriteGoAway(stream, http2.ErrCodeNo, nil), // first, so that a proxy does not reuse the connection
		frames.WriteHeaders(http2.HeadersFrameParam{StreamID: stream, BlockFragment: []byte(headers), EndHeaders: true}),
		frames.WriteData(stream, true, []byte(http1Required)))
}
