package memnet_test

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semanode/sema/internal/testkit/memnet"
	"github.com/semanode/sema/internal/testutil"
)

func TestDataArrivesAfterLatency(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestConn(t)
		write(t, w.atA, "there")
		want(t, "took", expectRead(t, w.atB, "there"), latency)
		write(t, w.atB, "back")
		<-time.After(time.Hour)
		want(t, "took", expectRead(t, w.atA, "ba"), 0) // it had arrived already
		want(t, "took", expectRead(t, w.atA, "ck"), 0)
	})
}

// Data arrives complete and in order, regardless of each packet's delay.
func TestOrderIsKeptUnderJitterAndLoss(t *testing.T) {
	testutil.Slow(t)
	for seed := range testutil.Scale[uint64](3, 20) {
		t.Run(fmt.Sprintf("seed %d", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newTestConn(t)
				w.impose(&memnet.Rule{Jitter: time.Second, Loss: 0.2})
				rng := rand.New(rand.NewPCG(seed, 1))
				sent := make([]byte, 3*memnet.Window)
				for i := range sent {
					sent[i] = byte(rng.Uint32())
				}
				done := start(func() error {
					for rest := sent; len(rest) > 0; {
						n := min(len(rest), 1+rng.IntN(20_000))
						if _, err := w.atA.Write(rest[:n]); err != nil {
							return err
						}
						rest = rest[n:]
					}
					return w.atA.Close()
				})
				got, err := io.ReadAll(w.atB)
				noError(t, err)
				noError(t, <-done)
				want(t, "arrived as sent", bytes.Equal(got, sent), true)
			})
		})
	}
}

// Lost data is sent again after 200 ms, 400 ms and so on, so loss shows as a delay only.
func TestLossIsDelayOnly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestConn(t)
		rule := &memnet.Rule{Loss: 0.5}
		w.impose(rule)
		delays := map[time.Duration]int{}
		late := int64(0)
		for range 200 {
			write(t, w.atA, "x")
			d := expectRead(t, w.atB, "x") - latency
			if delays[d]++; d > 0 {
				late++
			}
		}
		want(t, "rule hits", rule.Hits.Load(), late)
		for d := range delays {
			if times := d/(200*time.Millisecond) + 1; d%(200*time.Millisecond) != 0 || times&(times-1) != 0 {
				t.Errorf("a packet was %v late", d)
			}
		}
		if delays[0] < 60 || delays[200*time.Millisecond] < 25 || delays[600*time.Millisecond] < 10 {
			t.Errorf("got delays %v, want half on time, a quarter lost once, an eighth twice", delays)
		}
	})
}

func TestRetransmissionOutlastsItsRule(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestConn(t)
		lift := w.impose(&memnet.Rule{Delay: time.Second})
		write(t, w.atA, "x")
		want(t, "retransmitting after a delay", w.net.Retransmitting("a", "b"), false)
		lift()

		lift = w.impose(&memnet.Rule{Loss: 1})
		write(t, w.atA, "y")
		lift()
		expectRead(t, w.atB, "x")
		want(t, "retransmitting", w.net.Retransmitting("a", "b"), true)
		want(t, "retransmitting, in reverse order", w.net.Retransmitting("b", "a"), true)
		want(t, "retransmitting on another link", w.net.Retransmitting("a", "c"), false)
		want(t, "impaired", w.net.Impaired("a", "b"), true)

		expectRead(t, w.atB, "y")
		want(t, "retransmitting after the arrival", w.net.Retransmitting("a", "b"), false)
		want(t, "impaired after the arrival", w.net.Impaired("a", "b"), false)
	})
}

func TestWriteBlocksOnFullWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestConn(t)
		fill(t, w.atA)
		done := start(func() error {
			_, err := w.atA.Write([]byte("more"))
			return err
		})
		<-time.After(time.Hour)
		select {
		case err := <-done:
			t.Fatalf("Write returned %v although the window was full", err)
		default:
		}
		_, err := io.ReadFull(w.atB, make([]byte, memnet.Window))
		noError(t, err)
		noError(t, <-done)
		expectRead(t, w.atB, "more")
	})
}

// Two concurrent writes do not mix, however large they are.
func TestLargeWritesDoNotMix(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestConn(t)
		size := 2*memnet.Window + 1
		for _, b := range []byte("xyz") {
			done := start(func() error {
				_, err := w.atA.Write(bytes.Repeat([]byte{b}, size))
				return err
			})
			defer func() { noError(t, <-done) }()
		}
		got := make([]byte, 3*size)
		_, err := io.ReadFull(w.atB, got)
		noError(t, err)
		want(t, "runs of the same letter", len(slices.Compact(got)), 3)
	})
}

func TestEOFComesAfterTheData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestConn(t)
		write(t, w.atA, "bye")
		noError(t, w.atA.Close())
		want(t, "took", expectRead(t, w.atB, "bye"), latency)
		want(t, "end", readError(t, w.atB), io.EOF)
		want(t, "end", readError(t, w.atB), io.EOF) // the error is permanent
	})
}

func TestEOFHasLatency(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestConn(t)
		noError(t, w.atA.Close())
		want(t, "took", duration(func() { want(t, "end", readError(t, w.atB), io.EOF) }), latency)
	})
}

// The writer learns of the close no earlier than the reader.
func TestWriterNoticesCloseAfterTheLatency(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestConn(t)
		fill(t, w.atB)
		lift := w.impose(&memnet.Rule{Delay: time.Minute, Match: oneWay("a", "b")})
		write(t, w.atA, "last word")
		lift()
		noError(t, w.atA.Close()) // io.EOF still comes after all data
		want(t, "took", duration(func() { wantErr(t, writeUntilError(w.atB), syscall.EPIPE) }), time.Minute+latency)
		expectRead(t, w.atB, "last word")
	})
}

// A write to a closed peer fails. What the peer had sent before can still be read.
func TestReadAfterAFailedWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestConn(t)
		write(t, w.atA, "answer")
		noError(t, w.atA.Close())
		<-time.After(time.Second)
		wantErr(t, writeUntilError(w.atB), syscall.EPIPE)
		expectRead(t, w.atB, "answer")
		want(t, "end", readError(t, w.atB), io.EOF)
	})
}

func TestCloseEndsReadsAndWrites(t *testing.T) {
	for _, c := range []struct {
		name   string
		closes func(*testConn) net.Conn
		read   error
		write  error
	}{
		{"local close", func(w *testConn) net.Conn { return w.atA }, net.ErrClosed, net.ErrClosed},
		{"remote close", func(w *testConn) net.Conn { return w.atB }, io.EOF, syscall.EPIPE},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newTestConn(t)
				fill(t, w.atA)
				reader := start(readOne(w.atA))
				another := start(readOne(w.atA))
				writer := start(func() error { return writeUntilError(w.atA) })
				synctest.Wait()
				noError(t, c.closes(w).Close())
				wantErr(t, <-reader, c.read)
				wantErr(t, <-another, c.read)
				wantErr(t, <-writer, c.write)
			})
		})
	}
}

func TestUseAfterClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestConn(t)
		write(t, w.atB, "unread")
		<-time.After(time.Second)
		noError(t, w.atA.Close())
		noError(t, w.atA.Close()) // Close is idempotent
		wantErr(t, readError(t, w.atA), net.ErrClosed)
		wantErr(t, writeUntilError(w.atA), net.ErrClosed)
	})
}

func TestEmptyReadsAndWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestConn(t)
		n, err := w.atA.Read(nil)
		noError(t, err)
		want(t, "read", n, 0)
		n, err = w.atA.Write(nil)
		noError(t, err)
		want(t, "written", n, 0)
		expectSilence(t, w.atB)
	})
}

// The caller may change its buffer after Write.
func TestWriteCopiesData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestConn(t)
		buf := []byte("before")
		_, err := w.atA.Write(buf)
		noError(t, err)
		copy(buf, "after!")
		expectRead(t, w.atB, "before")
	})
}
