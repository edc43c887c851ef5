package compat_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema/internal/lib/network/loopback"
	"github.com/semanode/sema/internal/testutil"
)

// The transcript has comments and lines of the form COMMAND => REPLY, with the replies of the previous release. To add a
// case, add the command, and run "tests/compat/check record".
const (
	transcriptFile = "testdata/redis.txt"
	replySeparator = " => "
)

// TestRedisTranscript sends the recorded commands through old and new gateways to old and new nodes.
func TestRedisTranscript(t *testing.T) {
	t.Parallel()
	want := readTranscript(t)
	forPairs(t, func(t *testing.T, p pair) {
		var differences []string
		for i, got := range replay(t, p, want) {
			if got != want[i] {
				_, was, _ := strings.Cut(want[i], replySeparator)
				differences = append(differences, got+", was "+was)
			}
		}
		if p == (pair{current, current}) {
			redisReplies.expectExactly(t, differences)
		} else {
			redisReplies.rejectUnintended(t, differences)
		}
	})
}

func recordRedis(t *testing.T) {
	t.Helper()
	write(t, transcriptFile, strings.Join(replay(t, pair{previous, previous}, readTranscript(t)), "\n"))
}

func readTranscript(t *testing.T) []string {
	t.Helper()
	return strings.Split(readText(t, transcriptFile), "\n")
}

// replay sends the commands of a transcript to a node of its own, on which "native" is held, and returns the transcript with
// the replies that it received.
func replay(t *testing.T, p pair, transcript []string) (lines []string) {
	t.Helper()
	addr := startUpgradedNode(t, p.node)
	command(t, p.node.program(t), "acquire", "native", "--owner", "alice", "--ttl", "1h", "--endpoints", addr)
	gateway := startGateway(t, p.client, addr)
	for _, line := range transcript {
		if line != "" && !strings.HasPrefix(line, "#") {
			request, _, _ := strings.Cut(line, replySeparator)
			line = request + replySeparator + gateway.do(request)
		}
		lines = append(lines, line)
	}
	return lines
}

// redisConn is a connection to a Redis gateway.
type redisConn struct {
	t    *testing.T
	conn net.Conn
	in   *bufio.Reader
}

// startGateway starts a gateway of the given version and connects to it.
func startGateway(t *testing.T, r release, endpoints string) redisConn {
	t.Helper()
	addr := loopback.FreeAddr()
	launch(t, r.program(t), "redis-gateway", "--listen", addr, "--endpoints", endpoints, "--rpc-timeout", "1m")
	var conn net.Conn
	testutil.Until(t, "the gateway accepts connections", func() bool {
		var err error
		conn, err = net.Dial("tcp", addr)
		return err == nil
	})
	t.Cleanup(func() { conn.Close() })
	return redisConn{t, conn, bufio.NewReader(conn)}
}

// argument matches a word or a Go string literal.
var argument = regexp.MustCompile(`"(\\.|[^"\\])*"|\S+`)

// do sends a command and returns its reply as one line.
func (c redisConn) do(request string) string {
	c.t.Helper()
	args := argument.FindAllString(request, -1)
	encoded := fmt.Sprintf("*%d\r\n", len(args))
	for _, arg := range args {
		if unquoted, err := strconv.Unquote(arg); err == nil {
			arg = unquoted
		}
		encoded += fmt.Sprintf("$%d\r\n%s\r\n", len(arg), arg)
	}
	c.check(c.conn.SetDeadline(time.Now().Add(waitTimeout)))
	_, err := io.WriteString(c.conn, encoded)
	c.check(err)
	return c.reply()
}

// expect fails the test unless the command gets the given reply.
func (c redisConn) expect(request, want string) {
	c.t.Helper()
	if got := c.do(request); got != want {
		c.t.Fatalf("%s: got %s, want %s", request, got, want)
	}
}

// reply reads a reply. It reduces an error to its code, because the rest is prose, and a map to its size.
func (c redisConn) reply() string {
	c.t.Helper()
	line, err := c.in.ReadString('\n')
	c.check(err)
	line = strings.TrimSuffix(line, "\r\n")
	size, _ := strconv.Atoi(line[1:]) // 0 for a type without a size
	switch kind := line[0]; {
	case kind == '-':
		line, _, _ = strings.Cut(line, " ")
	case (kind == '$' || kind == '=') && size >= 0:
		text := make([]byte, size+len("\r\n"))
		_, err := io.ReadFull(c.in, text)
		c.check(err)
		return strconv.Quote(string(text[:size]))
	case kind == '*' && size >= 0:
		elements := make([]string, size)
		for i := range elements {
			elements[i] = c.reply()
		}
		return fmt.Sprint(elements)
	case kind == '%':
		for range 2 * size {
			c.reply()
		}
	}
	return line
}

func (c redisConn) check(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}
