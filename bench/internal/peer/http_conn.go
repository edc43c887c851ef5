//go:build unix

package peer

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"time"
)

// httpConn sends JSON requests over one persistent HTTP/1.1 connection. The workers of all systems
// use it. Unlike [http.Client], it needs no goroutines of its own, which leaves more of the machine's
// CPU time to the servers. It does not reconnect and is not safe for concurrent use.
type httpConn struct {
	conn     net.Conn
	host     string
	reader   *bufio.Reader
	request  []byte       // reused between calls
	response bytes.Buffer // reused between calls
}

func dialHTTP(ctx context.Context, addr string) (*httpConn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	return &httpConn{conn: conn, host: addr, reader: bufio.NewReader(conn)}, nil
}

// statusError is a response with a status other than 200.
type statusError struct {
	status int
	body   string
}

func (e *statusError) Error() string { return fmt.Sprintf("status %d: %s", e.status, e.body) }

// post sends request to path and decodes the response into result, unless result is nil. If ctx ends
// during the call, the connection becomes unusable.
func (c *httpConn) post(ctx context.Context, path string, request, result any) error {
	body, err := json.Marshal(request)
	if err != nil {
		return err
	}
	stop := context.AfterFunc(ctx, func() { _ = c.conn.SetDeadline(time.Now()) }) // fails only after Close
	defer stop()
	c.request = fmt.Appendf(c.request[:0], "POST %s HTTP/1.1\r\nHost: %s\r\nUser-Agent: bench\r\nAccept: */*\r\n"+
		"Content-Type: application/json\r\nContent-Length: %d\r\n\r\n%s", path, c.host, len(body), body)
	if _, err := c.conn.Write(c.request); err != nil {
		return err
	}
	resp, err := http.ReadResponse(c.reader, nil)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	c.response.Reset()
	switch _, err := c.response.ReadFrom(resp.Body); {
	case err != nil:
		return err
	case resp.StatusCode != http.StatusOK:
		return &statusError{resp.StatusCode, c.response.String()}
	case result == nil:
		return nil
	}
	return json.Unmarshal(c.response.Bytes(), result)
}
