package memnet_test

import (
	"context"
	"errors"
	"net"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semanode/sema/internal/testkit/memnet"
)

// A dial takes a round trip.
func TestDial(t *testing.T) {
	for _, c := range []struct {
		name   string
		addr   string
		before func(w *testConn)
		during func(w *testConn) // what happens after a second
		want   error
		text   string
		took   time.Duration
	}{
		{name: "success", took: 2 * latency},
		{name: "no listener", addr: "b:9", want: syscall.ECONNREFUSED, took: 2 * latency},
		{name: "no such machine", addr: "z:7", text: `unknown machine "z"`},
		{name: "no address", addr: "b", text: "missing port"},
		{name: "link blocked", before: cut("a", "b"), want: context.DeadlineExceeded, took: time.Minute},
		{name: "return link blocked", before: cut("b", "a"), want: context.DeadlineExceeded, took: time.Minute},
		{name: "the link heals", before: cut("a", "b"), during: healed, took: time.Second + 2*latency},
		{name: "link blocked during the dial", before: slow, during: cut("b", "a"), want: context.DeadlineExceeded, took: time.Minute},
		{name: "slow beyond its deadline", before: func(w *testConn) { w.impose(&memnet.Rule{Delay: time.Hour}) }, want: context.DeadlineExceeded, took: time.Minute},
		{name: "peer down", before: func(w *testConn) { w.b.Down() }, want: context.DeadlineExceeded, took: time.Minute},
		{name: "peer restarts without its listener", before: func(w *testConn) { w.b.Down() }, during: func(w *testConn) { w.b.Up() },
			want: syscall.ECONNREFUSED, took: time.Second + 2*latency},
		{name: "peer goes down during the dial", before: slow, during: func(w *testConn) { w.b.Down() }, want: context.DeadlineExceeded, took: time.Minute},
		{name: "its own machine is down", before: func(w *testConn) { w.a.Down() }, want: syscall.ENETDOWN},
		{name: "the network is closed", before: func(w *testConn) { _ = w.net.Close() }, want: net.ErrClosed},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newTestConn(t)
				l, err := w.b.Listen(t.Context(), "b:7")
				noError(t, err)
				if c.before != nil {
					c.before(w)
				}
				if c.during != nil {
					defer time.AfterFunc(time.Second, func() { c.during(w) }).Stop()
				}
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				if c.addr == "" {
					c.addr = "b:7"
				}
				var conn net.Conn
				want(t, "took", duration(func() { conn, err = w.a.Dial(ctx, c.addr) }), c.took)
				wrongError := c.want != nil && !errors.Is(err, c.want)
				if c.want == nil && c.text == "" {
					noError(t, err)
					noError(t, conn.Close())
				} else if wrongError || !strings.Contains(err.Error(), c.text) || !strings.HasPrefix(err.Error(), "dial mem "+c.addr) {
					t.Errorf("error is %v, want %v %s", err, c.want, c.text)
				}
				noError(t, l.Close()) // with a connection in the backlog
			})
		})
	}
}

func cut(from, to string) func(*testConn) {
	return func(w *testConn) { w.lift = w.impose(&memnet.Rule{Block: true, Match: oneWay(from, to)}) }
}

func healed(w *testConn) { w.lift() }

func slow(w *testConn) { w.impose(&memnet.Rule{Delay: 2 * time.Second}) }

func TestDialReturnsTheCause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestConn(t)
		why := errors.New("changed my mind")
		ctx, cancel := context.WithCancelCause(t.Context())
		cancel(why)
		for _, block := range []bool{false, true} {
			if block {
				w.impose(&memnet.Rule{Block: true})
			}
			_, err := w.a.Dial(ctx, "b:1")
			wantErr(t, err, why)
		}
	})
}

// A rule counts a blocked dial once.
func TestBlockedDialIsCountedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestConn(t)
		rule := &memnet.Rule{Block: true}
		w.impose(rule)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		for i := range 5 { // each change of the rules makes the dial check them again
			time.AfterFunc(time.Duration(i)*time.Second, w.impose(&memnet.Rule{Match: oneWay("x", "y")}))
		}
		_, err := w.a.Dial(ctx, "b:1")
		wantErr(t, err, context.DeadlineExceeded)
		want(t, "hits", rule.Hits.Load(), 1)
	})
}

func TestAddresses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestConn(t)
		second, there := connect(t, w.a, w.b, "b:1")
		for _, c := range []struct{ what, got, want string }{
			{"network", w.atA.LocalAddr().Network(), "mem"},
			{"dialer's remote address", w.atA.RemoteAddr().String(), "b:1"},
			{"acceptor's local address", w.atB.LocalAddr().String(), "b:1"},
			{"acceptor's remote address", w.atB.RemoteAddr().String(), w.atA.LocalAddr().String()},
			{"an error names both ends", readError(t, closed(t, second)).Error(), "read mem " + second.LocalAddr().String() + "->b:1: use of closed network connection"},
		} {
			want(t, c.what, c.got, c.want)
		}
		host, _, err := net.SplitHostPort(w.atA.LocalAddr().String())
		noError(t, err)
		want(t, "the dialling machine", host, "a")
		want(t, "two connections share an address", w.atA.LocalAddr() == second.LocalAddr(), false)
		noError(t, there.Close())
	})
}

func closed(t *testing.T, c net.Conn) net.Conn {
	noError(t, c.Close())
	return c
}

func TestListen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestConn(t)
		listen := func(addr string) (net.Listener, error) { return w.b.Listen(t.Context(), addr) }
		l, err := listen("b:7")
		noError(t, err)
		want(t, "address", l.Addr().String(), "b:7")
		_, err = listen("b:7")
		wantErr(t, err, syscall.EADDRINUSE)
		_, err = listen("b")
		want(t, "an address without a port is refused", err != nil, true)
		for _, port := range []string{"b:0", ":0"} {
			free, err := listen(port)
			noError(t, err)
			c, err := w.a.Dial(t.Context(), free.Addr().String())
			noError(t, err)
			noError(t, c.Close())
			noError(t, free.Close())
		}
		noError(t, l.Close())
		noError(t, l.Close())
		_, err = l.Accept()
		wantErr(t, err, net.ErrClosed)
		again, err := listen("b:7") // the port is free again
		noError(t, err)
		noError(t, l.Close()) // closing the old listener again does not affect the new one
		_, err = listen("b:7")
		wantErr(t, err, syscall.EADDRINUSE)
		noError(t, again.Close())
	})
}

func TestListenerCloseEndsAccept(t *testing.T) {
	for _, c := range []struct {
		name string
		end  func(w *testConn, l net.Listener)
		why  error // error of the connection that was not accepted; nil if it gets none
	}{
		{"closed", func(_ *testConn, l net.Listener) { _ = l.Close() }, syscall.ECONNRESET},
		{"its machine is down", func(w *testConn, _ net.Listener) { w.b.Down() }, nil},
		{"the network is closed", func(w *testConn, _ net.Listener) { _ = w.net.Close() }, syscall.ECONNRESET},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newTestConn(t)
				l, err := w.b.Listen(t.Context(), "b:7")
				noError(t, err)
				queued, err := w.a.Dial(t.Context(), "b:7")
				noError(t, err)
				c.end(w, l)
				if c.why == nil {
					expectSilence(t, queued)
					w.b.Up()
				}
				wantErr(t, readError(t, queued), syscall.ECONNRESET)
				noError(t, queued.Close())
				_, err = l.Accept()
				wantErr(t, err, net.ErrClosed)
			})
		})
	}
	t.Run("while it accepts", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			l, err := newTestConn(t).b.Listen(t.Context(), "b:7")
			noError(t, err)
			done := start(func() error { _, err := l.Accept(); return err })
			synctest.Wait()
			noError(t, l.Close())
			wantErr(t, <-done, net.ErrClosed)
		})
	})
}

func TestFullBacklogRefuses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestConn(t)
		l, err := w.b.Listen(t.Context(), "b:7")
		noError(t, err)
		for range memnet.Backlog {
			c, err := w.a.Dial(t.Context(), "b:7")
			noError(t, err)
			defer func() { noError(t, c.Close()) }()
		}
		_, err = w.a.Dial(t.Context(), "b:7")
		wantErr(t, err, syscall.ECONNREFUSED)
		noError(t, l.Close())
	})
}
