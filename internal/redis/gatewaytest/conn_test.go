//go:build linux

package gatewaytest

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema/internal/testutil"
)

// conn is a minimal RESP client. Unlike a library, it preserves the wire type of each reply, and it shares no code
// with the gateway.
type conn struct {
	net.Conn
	in *bufio.Reader
}

// reply is a RESP value.
type reply struct {
	kind  byte    // the first byte on the wire
	text  string  // the content of a bulk string, or else the rest of the first line
	null  bool    // a RESP2 null
	items []reply // of an aggregate
}

func (r reply) String() string {
	switch {
	case r.items != nil:
		return fmt.Sprintf("%c%v", r.kind, r.items)
	case r.kind == '$' && !r.null:
		return "$" + strconv.Quote(r.text)
	}
	return string(r.kind) + r.text
}

func dial(addr string) (*conn, error) {
	c, err := net.DialTimeout("tcp", addr, testutil.Timeout)
	if err != nil {
		return nil, err
	}
	return &conn{c, bufio.NewReader(c)}, nil
}

// connect returns a connection that uses the given version of RESP and is closed when the test ends.
func connect(t *testing.T, addr string, protocol int) *conn {
	t.Helper()
	c, err := dial(addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	if r := c.must(t, "HELLO", strconv.Itoa(protocol)); r.kind != map[int]byte{2: '*', 3: '%'}[protocol] {
		t.Fatalf("HELLO %d = %v", protocol, r)
	}
	return c
}

// must is like do, but fails the test if no reply arrives.
func (c *conn) must(t *testing.T, args ...string) reply {
	t.Helper()
	r, err := c.do(args...)
	if err != nil {
		t.Fatalf("%q: %v", args, err)
	}
	return r
}

func (c *conn) do(args ...string) (reply, error) {
	if err := c.send(args); err != nil {
		return reply{}, err
	}
	return c.read()
}

// send writes commands without waiting for their replies.
func (c *conn) send(commands ...[]string) error {
	var request []byte
	for _, args := range commands {
		request = fmt.Appendf(request, "*%d\r\n", len(args))
		for _, arg := range args {
			request = fmt.Appendf(request, "$%d\r\n%s\r\n", len(arg), arg)
		}
	}
	if err := c.SetDeadline(time.Now().Add(testutil.Timeout)); err != nil {
		return err
	}
	_, err := c.Write(request)
	return err
}

func (c *conn) read() (reply, error) {
	line, err := c.in.ReadString('\n')
	if err != nil {
		return reply{}, err
	}
	text, ok := strings.CutSuffix(line[1:], "\r\n")
	if !ok {
		return reply{}, fmt.Errorf("invalid line %q", line)
	}
	r := reply{kind: line[0], text: text}
	if !strings.Contains("$=*%~", line[:1]) {
		return r, nil
	}
	n, err := strconv.Atoi(text)
	switch {
	case err != nil || n < -1 || n > 1<<20:
		return r, fmt.Errorf("invalid length in %q", line)
	case n == -1:
		r.null = true
		return r, nil
	case r.kind == '$' || r.kind == '=':
		content := make([]byte, n+2)
		_, err := io.ReadFull(c.in, content)
		r.text = string(content[:n])
		return r, err
	case r.kind == '%':
		n *= 2
	}
	r.items = make([]reply, n)
	for i := range r.items {
		if r.items[i], err = c.read(); err != nil {
			return r, err
		}
	}
	return r, nil
}
