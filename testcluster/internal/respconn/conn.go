// Package respconn is a minimal Redis client for simulated applications.
package respconn

import (
	"bufio"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/semanode/sema/internal/redis/resp"
)

// Conn is a RESP2 connection for commands whose replies are not arrays and contain no line breaks.
type Conn struct {
	net.Conn
	r       *bufio.Reader
	timeout time.Duration
}

// New returns a connection that waits up to timeout, from the latest command, for replies.
func New(c net.Conn, timeout time.Duration) *Conn { return &Conn{c, bufio.NewReader(c), timeout} }

// Do sends a command and returns its reply.
func (c *Conn) Do(args ...string) (resp.Value, error) {
	if err := c.Send(args...); err != nil {
		return resp.Value{}, err
	}
	return c.Receive()
}

// Send sends a command without waiting for its reply.
func (c *Conn) Send(args ...string) error {
	if err := c.SetDeadline(time.Now().Add(c.timeout)); err != nil {
		return err
	}
	request := fmt.Appendf(nil, "*%d\r\n", len(args))
	for _, arg := range args {
		request = fmt.Appendf(request, "$%d\r\n%s\r\n", len(arg), arg)
	}
	_, err := c.Write(request)
	return err
}

// Receive returns the next reply. A malformed reply is returned as an error reply.
func (c *Conn) Receive() (resp.Value, error) {
	line, err := c.readLine()
	switch {
	case err != nil, line == "$-1":
		return resp.Null(), err
	case strings.HasPrefix(line, "$"):
		line, err = c.readLine()
		return resp.Bulk(line), err
	case strings.HasPrefix(line, "+"):
		return resp.Simple(line[1:]), nil
	case strings.HasPrefix(line, ":"):
		if n, err := strconv.ParseInt(line[1:], 10, 64); err == nil {
			return resp.Int(n), nil
		}
	}
	return resp.Error(strings.TrimPrefix(line, "-")), nil
}

func (c *Conn) readLine() (string, error) {
	line, err := c.r.ReadString('\n')
	return strings.TrimSuffix(line, "\r\n"), err
}
