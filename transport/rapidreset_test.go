package transport_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc"

	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/testutil/pkitest"
	"github.com/semanode/sema/internal/wire/semav1"
)

// A connection that opens and resets calls as fast as it can (CVE-2023-44487) is throttled, and other
// clients are not delayed.
func TestRapidResetIsThrottled(t *testing.T) {
	testutil.Slow(t)
	virtual(t, func(t *testing.T) {
		ca := pkitest.New(t)
		lis := &countingListener{Listener: listen(t)}
		s := serveTLSAt(t, lis, ca, 10_000)
		_, client := s.dial(t, ca)
		get := func() {
			t.Helper()
			start := time.Now()
			_, err := client.Get(testContext(t), &semav1.GetRequest{Name: "a"})
			if err := expectNotFound(err); err != nil || time.Since(start) != 0 {
				t.Errorf("another client's call took %v: %v", time.Since(start), err)
			}
		}
		get()
		config := ca.Config(pkitest.AsClient)
		config.NextProtos = []string{"h2"}
		conn, err := dialTLS(t, s.addr, config)
		if err != nil {
			t.Fatal(err)
		}
		go func() { _, _ = io.Copy(io.Discard, conn) }()
		go resetOn(conn, 20_000, func() {})
		for range 10 {
			time.Sleep(100 * time.Millisecond)
			get()
		}
		if n := lis.resets()[0]; n < 1000 || n > maxResets(1) {
			t.Errorf("the server read %.0f resets in one second, want 1000 to %.0f", n, maxResets(1))
		}
	})
}

// maxResets returns how many calls a connection may open and reset in the given time. It earns 1,000 credits
// per second, and each such call costs half a credit. The rest allows for the initial credit and buffering.
func maxResets(seconds float64) float64 { return 600 + 2000*seconds }

// TestRapidResetLatency measures a client's latency while other connections open and reset calls as
// fast as they can. The resets come from a child process, so that
// their goroutines do not compete with the measured ones.
func TestRapidResetLatency(t *testing.T) {
	testutil.Long(t)
	ca := pkitest.New(t)
	lis := &countingListener{Listener: listen(t)}
	s := serveTLSAt(t, lis, ca, 10_000)
	conn, client := s.dial(t, ca)
	defer conn.Close()
	latency := func(d time.Duration) (p50, p99 time.Duration) {
		var all []time.Duration
		for end := time.Now().Add(d); time.Now().Before(end); {
			start := time.Now()
			_, err := client.Get(testContext(t), &semav1.GetRequest{Name: "a"}, grpc.WaitForReady(true))
			if err := expectNotFound(err); err != nil {
				t.Fatal(err)
			}
			all = append(all, time.Since(start))
		}
		return percentile(all, 50), percentile(all, 99)
	}
	latency(50 * time.Millisecond) // warm up
	quiet50, quiet99 := latency(200 * time.Millisecond)
	start := time.Now()
	end := attack(t, ca, s.addr)
	p50, p99 := latency(time.Second)
	end()
	resets := lis.resets()
	took := time.Since(start).Seconds()
	t.Logf("with %v resets per connection in %.1f s: p50 %v, p99 %v; without them %v and %v", resets, took, p50, p99, quiet50, quiet99)
	if len(resets) < attackers {
		t.Errorf("%d connections, want %d", len(resets), attackers)
	}
	for _, n := range resets {
		if most := maxResets(took); n > most {
			t.Errorf("%.0f calls of a connection were opened and reset, want at most %.0f", n, most)
		}
	}
}

// countingListener counts the bytes that are read from each connection.
type countingListener struct {
	net.Listener

	mu    sync.Mutex
	conns []*countingConn
}

type countingConn struct {
	net.Conn
	read atomic.Int64 // bytes
}

func (l *countingListener) Accept() (net.Conn, error) {
	raw, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	conn := &countingConn{Conn: raw}
	l.conns = append(l.conns, conn)
	return conn, nil
}

func (c *countingConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.read.Add(int64(n))
	return n, err
}

// resets returns the number of calls that were opened and reset on each connection except the first,
// which belongs to the legitimate client.
func (l *countingListener) resets() (calls []float64) {
	const size = 28 // the bytes of a HEADERS and an RST_STREAM frame
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, conn := range l.conns[1:] {
		calls = append(calls, float64(conn.read.Load()/size))
	}
	return calls
}

func percentile(all []time.Duration, p int) time.Duration {
	sorted := slices.Sorted(slices.Values(all))
	return sorted[(len(sorted)-1)*p/100]
}

// attackDir is set in the environment of the child process. It names a directory with the server's
// address and the certificates.
const attackDir = "SEMA_TEST_ATTACK"

// attackers is the number of connections that reset calls concurrently.
const attackers = 4

// attack starts a child process that resets calls until end is called. It waits for the first resets,
// because a process can take seconds to start on a busy machine.
func attack(t *testing.T, ca *pkitest.CA, addr string) (end func()) {
	t.Helper()
	dir := t.TempDir()
	pair := ca.Issue(pkitest.AsClient)
	for name, data := range map[string][]byte{"ca": ca.PEM, "cert": pair.Cert, "key": pair.Key, "addr": []byte(addr)} {
		pkitest.Write(t, filepath.Join(dir, name), data)
	}
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), attackDir+"="+dir)
	cmd.Stderr = os.Stderr
	alive, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	end = sync.OnceFunc(func() {
		_ = alive.Close() // signals the child to exit
		if err := cmd.Wait(); err != nil {
			t.Errorf("the attacker: %v", err)
		}
	})
	t.Cleanup(end)
	if _, err := stdout.Read(make([]byte, 1)); err != nil {
		t.Fatalf("the attacker did not start: %v", err)
	}
	return end
}

// attacker is the main function of the child process. It returns when standard input is closed.
func attacker(dir string) (code int) {
	if err := resetAll(dir, os.Stdin, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "attacker:", err)
		return 1
	}
	return 0
}

func resetAll(dir string, until io.Reader, out io.Writer) error {
	of := func(name string) string { return filepath.Join(dir, name) }
	cert, err := tls.LoadX509KeyPair(of("cert"), of("key"))
	if err != nil {
		return err
	}
	var texts [2][]byte
	for i, name := range []string{"ca", "addr"} {
		if texts[i], err = os.ReadFile(of(name)); err != nil {
			return err
		}
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(texts[0])
	config := &tls.Config{Certificates: []tls.Certificate{cert}, RootCAs: roots, MinVersion: tls.VersionTLS13, NextProtos: []string{"h2"}}
	ctx, stop := context.WithCancel(context.Background())
	go func() {
		_, _ = io.Copy(io.Discard, until)
		stop()
	}()
	var all, running sync.WaitGroup
	running.Add(attackers)
	for range attackers {
		started := sync.OnceFunc(running.Done)
		all.Go(func() {
			defer started() // ctx may end before the first resets
			resetRapidly(ctx, string(texts[1]), config, started)
		})
	}
	running.Wait()
	_, err = fmt.Fprintln(out, "started")
	all.Wait()
	return err
}

// resetRapidly resets calls until ctx is done, and reconnects whenever it is disconnected. It calls
// started after it has reset many calls on one connection.
func resetRapidly(ctx context.Context, addr string, config *tls.Config, started func()) {
	for ctx.Err() == nil {
		conn, err := (&tls.Dialer{Config: config}).DialContext(ctx, "tcp", addr)
		if err != nil {
			continue
		}
		stop := context.AfterFunc(ctx, func() { conn.Close() })
		done := make(chan struct{})
		go func() { // discards the server's frames
			defer close(done)
			_, _ = io.Copy(io.Discard, conn)
		}()
		resetOn(conn, 1<<30, started)
		stop()
		conn.Close()
		<-done
	}
}

// resetOn opens and resets calls, until the limit or an error. To be as fast as possible, it encodes
// the frames once and then changes only the stream ID.
func resetOn(conn net.Conn, calls uint32, started func()) {
	var headers, call bytes.Buffer
	encode := hpack.NewEncoder(&headers)
	framer := http2.NewFramer(&call, nil)
	write := func() {
		headers.Reset()
		for _, f := range [][2]string{{":method", "POST"}, {":scheme", "https"}, {":path", semav1.Sema_Get_FullMethodName}, {":authority", "node"},
			{"content-type", "application/grpc"}, {"te", "trailers"}} {
			_ = encode.WriteField(hpack.HeaderField{Name: f[0], Value: f[1]}) // writes to memory
		}
		_ = framer.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: headers.Bytes(), EndHeaders: true})
		_ = framer.WriteRSTStream(1, http2.ErrCodeCancel)
	}
	call.WriteString(http2.ClientPreface)
	_ = framer.WriteSettings()
	write()
	if _, err := conn.Write(call.Bytes()); err != nil {
		return
	}
	call.Reset()
	write()
	const frameHeader, idAt, rst = 9, 5, 4 // the size of a frame header, the offset of its stream ID, and the size of an RST_STREAM payload
	const atOnce = 100                     // calls per write
	frames := bytes.Repeat(call.Bytes(), atOnce)
	for id := uint32(3); id/2 < calls; {
		for call := range slices.Chunk(frames, call.Len()) {
			binary.BigEndian.PutUint32(call[idAt:], id)
			binary.BigEndian.PutUint32(call[len(call)-frameHeader-rst+idAt:], id)
			id += 2
		}
		if _, err := conn.Write(frames); err != nil {
			return
		}
		if id > 2000 {
			started()
		}
	}
}
