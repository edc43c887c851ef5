package clientport

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"
	"golang.org/x/net/http2"

	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/testutil/fuzz"
	"github.com/semanode/sema/internal/testutil/pkitest"
	"github.com/semanode/sema/internal/wire"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// frames returns the HTTP/2 frames of n calls. Every reset-th call is reset; 0 means none.
func frames(t testing.TB, n, reset int) []byte {
	t.Helper()
	var b bytes.Buffer
	b.WriteString(http2.ClientPreface)
	f := http2.NewFramer(&b, nil)
	check := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	check(f.WriteSettings())
	for i := range n {
		id := uint32(2*i + 1)
		check(f.WriteHeaders(http2.HeadersFrameParam{StreamID: id, BlockFragment: make([]byte, i%50), EndHeaders: true}))
		check(f.WriteData(id, true, bytes.Repeat([]byte{byte(http2.FrameRSTStream)}, i%300)))
		if reset > 0 && i%reset == 0 {
			check(f.WriteRSTStream(id, http2.ErrCodeCancel))
		}
	}
	return b.Bytes()
}

// The connection counts the bytes of unfinished messages, however the data is divided into reads.
func TestUnfinishedMessages(t *testing.T) {
	t.Parallel()
	var b bytes.Buffer
	b.WriteString(http2.ClientPreface)
	w := http2.NewFramer(&b, nil)
	message := func(n int) []byte {
		return append([]byte{0, 0, byte(n >> 16), byte(n >> 8), byte(n)}, make([]byte, n)...)
	}
	for _, step := range []struct {
		about string
		do    func() error
		want  int // unfinished bytes at the end
	}{
		{"a whole message", func() error { return w.WriteData(1, false, message(100)) }, 0},
		{"two and an empty one", func() error { return w.WriteData(1, false, slices.Concat(message(7), message(0), message(9))) }, 0},
		{"half a prefix", func() error { return w.WriteData(1, false, message(300)[:3]) }, 3},
		{"more of it", func() error { return w.WriteData(1, false, message(300)[3:105]) }, 105},
		{"the beginning of another stream's", func() error { return w.WriteDataPadded(3, false, message(70_000)[:9000], make([]byte, 200)) }, 9105},
		{"other frames", func() error {
			return errors.Join(w.WriteSettingsAck(), w.WritePing(false, [8]byte{}), w.WriteRSTStream(5, http2.ErrCodeCancel))
		}, 9105},
		{"an empty frame", func() error { return w.WriteData(3, false, nil) }, 9105},
		{"the rest of the first, and a new one", func() error { return w.WriteData(1, false, append(message(300)[105:], message(50)[:20]...)) }, 9020},
		{"a reset", func() error { return w.WriteRSTStream(3, http2.ErrCodeCancel) }, 20},
		{"the end of the stream", func() error { return w.WriteData(1, true, message(50)[20:30]) }, 0},
		{"one more with padding", func() error { return w.WriteDataPadded(7, true, message(5), make([]byte, 255)) }, 0},
	} {
		if err := step.do(); err != nil {
			t.Fatal(err)
		}
		for range 20 {
			var f frameScanner
			for rest := b.Bytes(); len(rest) > 0; {
				n := min(1+rand.IntN(50), len(rest))
				f.scan(rest[:n])
				rest = rest[n:]
			}
			if f.unfinished != step.want {
				t.Fatalf("after %s: %d bytes, want %d", step.about, f.unfinished, step.want)
			}
		}
	}
}

// A connection is closed if it has too many incomplete messages, or stalls in one.
func TestUnfinishedMessagesCloseTheConnection(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	partial := func(streams, bytesOfEach int) []byte {
		var b bytes.Buffer
		b.WriteString(http2.ClientPreface)
		w := http2.NewFramer(&b, nil)
		for i := range streams {
			data := append([]byte{0, 0, 0x10, 0, 0}, make([]byte, bytesOfEach-5)...)
			for len(data) > 0 {
				n := min(len(data), 16<<10)
				if err := w.WriteData(uint32(2*i+1), false, data[:n]); err != nil {
					t.Fatal(err)
				}
				data = data[n:]
			}
		}
		return b.Bytes()
	}
	for _, c := range []struct {
		about string
		sent  []byte
		known bool
		want  error
		after time.Duration
	}{
		{"unauthenticated, stalled", partial(1, maxAnonymousUnfinished-100), false, errStalled, nextBytesTime},
		{"unauthenticated, too large", partial(2, maxAnonymousUnfinished-100), false, errUnfinished, 0},
		{"authenticated, stalled", partial(7, wire.MaxMessageBytes), true, errStalled, nextBytesTime},
		{"authenticated, too large", partial(9, wire.MaxMessageBytes), true, errUnfinished, 0},
		{"authenticated, too many", partial(maxPartial+1, 6), true, errUnfinished, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			near, far := net.Pipe()
			var sender sync.WaitGroup
			sender.Go(func() { _, _ = far.Write(c.sent) }) // the connection may be closed before it has sent all
			conn := newConn(near, New(Config{}))
			if c.known {
				conn.Identify()
			}
			start := time.Now()
			_, err := io.Copy(io.Discard, struct{ io.Reader }{conn})
			if took := time.Since(start); err != c.want || took != c.after {
				t.Errorf("%s: %v after %v, want %v after %v", c.about, err, took, c.want, c.after)
			}
			_ = errors.Join(near.Close(), far.Close()) // closing a pipe cannot fail
			sender.Wait()
		})
	}
}

// A slow message is tolerated while bytes keep arriving, but only up to messageTime.
func TestSlowMessageTimesOut(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		var sender sync.WaitGroup
		sender.Go(func() {
			b := []byte(http2.ClientPreface + "\x00\x40\x00\x00\x00\x00\x00\x00\x01\x00\x00\x10\x00\x00")
			_, err := far.Write(b)
			for err == nil {
				time.Sleep(900 * time.Millisecond)
				_, err = far.Write([]byte{1})
			}
		})
		start := time.Now()
		_, err := io.Copy(io.Discard, struct{ io.Reader }{newConn(near, New(Config{}))})
		if took := time.Since(start); err != errStalled || took < messageTime || took > messageTime+2*time.Second {
			t.Errorf("%v after %v, want %v after %v", err, took, errStalled, messageTime)
		}
		_ = errors.Join(near.Close(), far.Close()) // closing a pipe cannot fail
		sender.Wait()
	})
}

// Frames are counted correctly, however the data is divided into reads.
func TestFramesAreCounted(t *testing.T) {
	t.Parallel()
	for range 100 {
		var f frameScanner
		rest := frames(t, 100, 4)
		var opened, useless int
		for len(rest) > 0 {
			n := min(1+rand.IntN(40), len(rest))
			o, u := f.scan(rest[:n])
			opened += o
			useless += u
			rest = rest[n:]
		}
		if opened != 100 || useless != 25+1 {
			t.Fatalf("%d calls and %d useless frames, want 100 and 26", opened, useless)
		}
	}
}

func FuzzFrames(tf *testing.F) {
	f := fuzz.New(tf, 20_000)
	f.Add(frames(f, 3, 1), 7)
	f.Fuzz(func(t *testing.T, b []byte, cut int) {
		cut = max(0, min(cut, len(b)))
		var whole, parts frameScanner
		opened, useless := whole.scan(b)
		o1, u1 := parts.scan(b[:cut])
		o2, u2 := parts.scan(b[cut:])
		if o1+o2 != opened || u1+u2 != useless || 9*(opened+useless) > len(b) {
			t.Fatalf("%d and %d, in two parts %d and %d", opened, useless, o1+o2, u1+u2)
		}
		overcounted := len(whole.partial) <= maxPartial/2 && whole.unfinished > len(b)
		if whole.unfinished != parts.unfinished || whole.unfinished < 0 || overcounted {
			t.Fatalf("%d bytes are unfinished of %d, and %d in two parts", whole.unfinished, len(b), parts.unfinished)
		}
	})
}

// byteSource is a connection that returns at most 4 KB per read.
type byteSource struct {
	net.Conn
	r *bytes.Reader
}

func (s byteSource) Read(b []byte) (int, error) { return s.r.Read(b[:min(len(b), 4096)]) }
func (s byteSource) Close() error               { return nil }

func (s byteSource) SetReadDeadline(time.Time) error { return nil }

func TestResetsAreThrottled(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	for _, c := range []struct {
		name     string
		calls    int
		reset    int
		min, max time.Duration
	}{
		{"no resets", 20_000, 0, 0, 0},
		{"every other call is reset", 30_000, 2, 0, 0},
		{"a few initial resets", 100, 1, 0, 0},
		{"all calls are reset", 10_000, 1, 4800 * time.Millisecond, 5 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			conn := newConn(byteSource{r: bytes.NewReader(frames(t, c.calls, c.reset))}, New(Config{}))
			start := time.Now()
			if _, err := io.Copy(io.Discard, struct{ io.Reader }{conn}); err != nil {
				t.Fatal(err)
			}
			if took := time.Since(start); took < c.min || took > c.max {
				t.Errorf("%s: took %v, want %v to %v", c.name, took, c.min, c.max)
			}
		})
	}
}

// If too many rejections are delayed, reading pauses until one is sent or the connection is closed.
func TestDelayedRejectionsPauseReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conn := newConn(byteSource{r: bytes.NewReader(make([]byte, 1<<20))}, New(Config{}))
		read := make(chan time.Duration, 1)
		start := time.Now()
		try := func() {
			_, _ = conn.Read(make([]byte, 1)) // there is data to read
			read <- time.Since(start)
		}
		for i := range maxDelayed {
			go conn.Delay(context.Background(), time.Duration(i+1)*time.Second)
		}
		synctest.Wait()
		go try()
		if at := <-read; at != time.Second {
			t.Errorf("read after %v, want 1s, when the first rejection was sent", at)
		}
		go conn.Delay(context.Background(), time.Hour)
		synctest.Wait()
		go try()
		synctest.Wait()
		conn.Close()
		if at := <-read; at != time.Second {
			t.Errorf("returned after %v, want at once, as it is closed", at)
		}
	})
}

func TestConnClosesWhenCertificateExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca := pkitest.New(t)
		near, far := net.Pipe()
		served := make(chan net.Conn, 1)
		go func() {
			defer close(served)
			config := ca.Config(nil)
			config.ClientCAs = config.RootCAs
			config.ClientAuth = tls.VerifyClientCertIfGiven
			creds := New(Config{MaxConns: 1}).Credentials(config)
			conn, _, err := creds.ServerHandshake(far)
			if err != nil {
				t.Error(err)
				return
			}
			served <- conn
			_, _ = io.Copy(io.Discard, conn)
		}()
		config := ca.Config(pkitest.AsClient)
		config.ServerName = "127.0.0.1"
		config.NextProtos = []string{"h2"}
		_, _ = io.Copy(io.Discard, tls.Client(near, config))
		if ends := config.Certificates[0].Leaf.NotAfter; time.Since(ends).Abs() > time.Second {
			t.Errorf("the connection closed at %v, want the certificate's expiry %v", time.Now(), ends)
		}
		_ = (<-served).Close()
	})
}
