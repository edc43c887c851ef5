package memnet_test

import (
	"io"
	"net"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semanode/sema/internal/testkit/memnet"
)

func TestBlockDelaysData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestConn(t)
		write(t, w.atA, "under way, ")
		lift := w.impose(&memnet.Rule{Block: true})
		write(t, w.atA, "held, ")
		write(t, w.atA, "held too")
		expectSilence(t, w.atB)
		time.AfterFunc(time.Minute, lift)
		want(t, "took", expectRead(t, w.atB, "under way, held, held too"), time.Minute)
		lift() // a second call does nothing
		write(t, w.atB, "back")
		expectRead(t, w.atA, "back")
	})
}

func TestOneDirectionIsBlockedAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestConn(t)
		lift := w.impose(&memnet.Rule{Block: true, Match: oneWay("a", "b")})
		write(t, w.atA, "question")
		write(t, w.atB, "answer")
		expectRead(t, w.atA, "answer")
		expectSilence(t, w.atB)
		lift()
		expectRead(t, w.atB, "question")
	})
}

// With two blocks, data passes only after both are lifted.
func TestBlocksAddUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestConn(t)
		first := w.impose(&memnet.Rule{Block: true})
		second := w.impose(&memnet.Rule{Block: true})
		write(t, w.atA, "x")
		first()
		expectSilence(t, w.atB)
		second()
		expectRead(t, w.atB, "x")
	})
}

func TestResetEndsReadsAndWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestConn(t)
		other, otherThere := connect(t, w.b, w.a, "a:2") // in the other direction, so it does not match
		fill(t, w.atA)
		fill(t, w.atB)
		var ends []<-chan error
		for _, c := range []net.Conn{w.atA, w.atB} {
			ends = append(ends, start(func() error { return writeUntilError(c) }))
		}
		lift := w.impose(&memnet.Rule{Block: true}) // so that reads have to wait
		for _, c := range []net.Conn{w.atA, w.atB} {
			ends = append(ends, start(readOne(c)))
		}
		<-time.After(time.Second)
		want(t, "broken", w.net.Reset(oneWay("c", "b")), 0)
		want(t, "broken", w.net.Reset(oneWay("b", "a")), 2)
		for _, end := range ends {
			wantErr(t, <-end, syscall.ECONNRESET)
		}
		lift()
		for _, c := range []net.Conn{w.atA, w.atB, other, otherThere} {
			wantErr(t, readError(t, c), syscall.ECONNRESET) // the error is permanent
			wantErr(t, writeUntilError(c), syscall.ECONNRESET)
		}
	})
}

// While a machine is down, the other end notices nothing. After its restart the connection is
// reset.
func TestDownIsSilentAndUpResets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestConn(t)
		write(t, w.atB, "under way")
		w.b.Down()
		write(t, w.atA, "to nobody")
		expectSilence(t, w.atA)
		done := start(readOne(w.atA))
		synctest.Wait()
		w.b.Up()
		wantErr(t, <-done, syscall.ECONNRESET)
		wantErr(t, writeUntilError(w.atA), syscall.ECONNRESET)
		wantErr(t, readError(t, w.atB), syscall.ECONNRESET)
	})
}

// The reset after a restart passes a blocked link only once the block is lifted.
func TestRestartBehindABlockIsNoticedLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestConn(t)
		lift := w.impose(&memnet.Rule{Block: true})
		w.b.Down()
		w.b.Up()
		expectSilence(t, w.atA)
		write(t, w.atA, "to nobody")
		wantErr(t, readError(t, w.atB), syscall.ECONNRESET) // at its own machine, the connection is gone at once
		done := start(readOne(w.atA))
		synctest.Wait()
		lift()
		wantErr(t, <-done, syscall.ECONNRESET)
	})
}

func TestCloseBehindABlockIsNoticedLater(t *testing.T) {
	for _, c := range []struct {
		name     string
		from, to string // the blocked direction
		received bool   // whether the other end reads io.EOF nevertheless
	}{
		{"both directions", "", "", false},
		{"blocked from the closer", "b", "a", false},
		{"blocked toward the closer", "a", "b", true},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newTestConn(t)
				match := everywhere
				if c.from != "" {
					match = oneWay(c.from, c.to)
				}
				lift := w.impose(&memnet.Rule{Block: true, Match: match})
				noError(t, w.atB.Close())
				write(t, w.atA, "are you there?")
				if !c.received {
					expectSilence(t, w.atA)
					lift()
				}
				want(t, "end", readError(t, w.atA), io.EOF)
				lift()
				wantErr(t, writeUntilError(w.atA), syscall.EPIPE)
			})
		})
	}
}

// Data for a closed peer fills the window, too. The writer then waits until it can learn of the
// close.
func TestWriteToAClosedPeerBehindABlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestConn(t)
		lift := w.impose(&memnet.Rule{Block: true})
		noError(t, w.atB.Close())
		time.AfterFunc(time.Hour, lift)
		want(t, "took", duration(func() { wantErr(t, writeUntilError(w.atA), syscall.EPIPE) }), time.Hour)
	})
}

// The network forgets a connection once both ends have closed it, whatever the state of its
// machines and links.
func TestClosedConnectionsAreForgotten(t *testing.T) {
	for _, c := range []struct {
		name  string
		leave func(t *testing.T, w *testConn)
	}{
		{"closed by one, then the other", func(*testing.T, *testConn) {}},
		{"cut off meanwhile", func(_ *testing.T, w *testConn) { w.impose(&memnet.Rule{Block: true}) }},
		{"the one that closes first is down", func(_ *testing.T, w *testConn) { w.a.Down() }},
		{"the one that closes last is down", func(_ *testing.T, w *testConn) { w.b.Down() }},
		{"both are down", func(_ *testing.T, w *testConn) { w.a.Down(); w.b.Down() }},
		{"restarted", func(_ *testing.T, w *testConn) { w.a.Down(); w.a.Up() }},
		{"restarted behind a blocked link", func(_ *testing.T, w *testConn) {
			w.impose(&memnet.Rule{Block: true})
			w.b.Down()
			w.b.Up()
		}},
		{"closed by one, and the other's power is cut", func(t *testing.T, w *testConn) {
			noError(t, w.atA.Close())
			w.b.Down()
			w.b.Up()
			want(t, "tracked connections", w.net.TrackedConns(), 0)
		}},
		{"reset", func(t *testing.T, w *testConn) {
			w.net.Reset(everywhere)
			want(t, "tracked connections", w.net.TrackedConns(), 0)
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { c.leave(t, newTestConn(t)) }) // newTestConn checks at the end of the test
		})
	}
}

// A paused machine neither reads, writes nor dials. Data that is sent to it arrives after the
// pause.
func TestPausedMachine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestConn(t)
		l, err := w.b.Listen(t.Context(), "b:2")
		noError(t, err)
		defer func() { noError(t, l.Close()) }()
		w.gateA.Shut()
		write(t, w.atB, "letter")
		ops := map[string]<-chan error{
			"read":  start(readOne(w.atA)),
			"write": start(func() error { _, err := w.atA.Write([]byte("x")); return err }),
			"dial": start(func() error {
				c, err := w.a.Dial(t.Context(), "b:2")
				if err == nil {
					err = c.Close()
				}
				return err
			}),
		}
		expectSilence(t, w.atB)
		for what, done := range ops {
			select {
			case err := <-done:
				t.Errorf("%s by a paused machine returned %v", what, err)
			default:
			}
		}
		w.gateA.Open()
		for _, done := range ops {
			noError(t, <-done)
		}
		c, err := l.Accept()
		noError(t, err)
		noError(t, c.Close())
	})
}

func TestRulesCountHits(t *testing.T) {
	for _, c := range []struct {
		name string
		rule *memnet.Rule
		want int64
	}{
		{"delayed", &memnet.Rule{Delay: time.Second}, 3},
		{"with jitter", &memnet.Rule{Jitter: time.Second}, 3},
		{"lost", &memnet.Rule{Loss: 1}, 3},
		{"lost never", &memnet.Rule{Loss: 0}, 0},
		{"blocked packets count once", &memnet.Rule{Block: true}, 3},
		{"of another direction", &memnet.Rule{Delay: time.Second, Match: oneWay("b", "a")}, 0},
		{"blocked in the other direction", &memnet.Rule{Block: true, Match: oneWay("b", "a")}, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newTestConn(t)
				lift := w.impose(c.rule)
				for range 3 {
					write(t, w.atA, "x")
				}
				if c.rule.Block && c.want > 0 {
					expectSilence(t, w.atB)
					expectSilence(t, w.atB)
					lift()
				}
				expectRead(t, w.atB, "xxx")
				lift()
				write(t, w.atA, "y")
				expectRead(t, w.atB, "y")
				want(t, "hits", c.rule.Hits.Load(), c.want)
			})
		})
	}
}
