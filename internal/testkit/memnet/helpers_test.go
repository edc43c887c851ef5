package memnet_test

import (
	"errors"
	"io"
	"net"
	"testing"
	"time"

	"github.com/semanode/sema/internal/testkit/gate"
	"github.com/semanode/sema/internal/testkit/memnet"
)

// latency is that of the network in these tests.
const latency = time.Millisecond

// testConn is a connection from machine a to machine b.
type testConn struct {
	net          *memnet.Network
	a, b         *memnet.Host
	gateA, gateB gate.Gate
	atA, atB     net.Conn
	lift         func() // undoes cut
}

// newTestConn connects two machines. At the end of the test both ends are closed, and the network
// must have forgotten the connection.
func newTestConn(t *testing.T) *testConn {
	t.Helper()
	w := &testConn{net: memnet.New(memnet.Latency{Min: latency, Max: latency}, 1)}
	w.a = w.net.Host("a", &w.gateA)
	w.b = w.net.Host("b", &w.gateB)
	w.atA, w.atB = connect(t, w.a, w.b, "b:1")
	t.Cleanup(func() {
		noError(t, w.atA.Close())
		noError(t, w.atB.Close())
		want(t, "tracked connections", w.net.TrackedConns(), 0)
		noError(t, w.net.Close())
	})
	return w
}

// connect makes machine to listen on addr, and machine from dial it.
func connect(t *testing.T, from, to *memnet.Host, addr string) (here, there net.Conn) {
	t.Helper()
	l, err := to.Listen(t.Context(), addr)
	noError(t, err)
	here, err = from.Dial(t.Context(), addr)
	noError(t, err)
	there, err = l.Accept()
	noError(t, err)
	noError(t, l.Close())
	return here, there
}

func (w *testConn) impose(r *memnet.Rule) (lift func()) {
	if r.Match == nil {
		r.Match = everywhere
	}
	return w.net.Impose(r)
}

func everywhere(string, string) bool { return true }

func oneWay(from, to string) func(string, string) bool {
	return func(f, t string) bool { return f == from && t == to }
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantErr(t *testing.T, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Fatalf("error is %v, want %v", err, want)
	}
}

func want[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Fatalf("%s: %v, want %v", what, got, want)
	}
}

// duration returns how much virtual time do takes.
func duration(do func()) time.Duration {
	began := time.Now()
	do()
	return time.Since(began)
}

func write(t *testing.T, c net.Conn, text string) {
	t.Helper()
	n, err := io.WriteString(c, text)
	noError(t, err)
	want(t, "bytes written", n, len(text))
}

// expectRead reads text, which must come next, and returns how long that took.
func expectRead(t *testing.T, c net.Conn, text string) time.Duration {
	t.Helper()
	return duration(func() {
		t.Helper()
		got := make([]byte, len(text))
		_, err := io.ReadFull(c, got)
		noError(t, err)
		want(t, "read", string(got), text)
	})
}

// expectSilence fails the test if c has data, or an error, within an hour of virtual time.
func expectSilence(t *testing.T, c net.Conn) {
	t.Helper()
	noError(t, c.SetReadDeadline(time.Now().Add(time.Hour)))
	n, err := c.Read(make([]byte, 1))
	if n > 0 || !isTimeout(err) {
		t.Fatalf("read %d bytes, error %v; want silence", n, err)
	}
	noError(t, c.SetReadDeadline(time.Time{}))
}

func isTimeout(err error) bool {
	timeout, ok := errors.AsType[net.Error](err)
	return ok && timeout.Timeout()
}

// readError returns the error of the next Read, which must return no data.
func readError(t *testing.T, c net.Conn) error {
	t.Helper()
	n, err := c.Read(make([]byte, 1))
	want(t, "bytes read", n, 0)
	return err
}

// writeUntilError writes until a Write fails, and returns its error.
func writeUntilError(c net.Conn) error {
	for {
		if _, err := c.Write(make([]byte, 1<<10)); err != nil {
			return err
		}
	}
}

// start runs an operation in a goroutine, and sends its error to the channel.
func start(op func() error) <-chan error {
	done := make(chan error, 1)
	go func() { done <- op() }()
	return done
}

func readOne(c net.Conn) func() error {
	return func() error {
		_, err := c.Read(make([]byte, 1))
		return err
	}
}
