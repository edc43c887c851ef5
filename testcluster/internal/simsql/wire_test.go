package simsql

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// idleProcess is a process without faults. The tests in fence/postgrestest cover everything that needs a server.
type idleProcess struct{ Process }

func (idleProcess) Life() context.Context { return context.Background() }
func (idleProcess) Fail(error)            {}

// startedWire returns a connection that has no server, and expects the messages of a session.
func startedWire(t *testing.T) *wire {
	t.Helper()
	conn, err := new(Database).Dial(idleProcess{}, "unix", "/nonexistent")
	if err != nil {
		t.Fatal(err)
	}
	w := conn.(*wire)
	w.started = true
	return w
}

func TestRequestsDoNotDependOnWriteBoundaries(t *testing.T) {
	sync := newMessage(syncMessage, "")
	stream := slices.Concat(
		runStatement("a", "SELECT 1"), runStatement("", "SELECT 2"), runStatement("b", "SELECT 1"), sync,
		newMessage(queryMessage, "copy t from stdin\x00"), newMessage('d', "data"), newMessage(copyDoneMessage, ""),
		newMessage(parseMessage, "c\x00SELECT 3\x00\x00\x00"), sync)
	want := []string{"SELECT 1;\nSELECT 2", "copy t from stdin", "SELECT 3"}
	for size := 1; size <= len(stream); size++ {
		w := startedWire(t)
		for chunk := range slices.Chunk(stream, size) {
			if _, err := w.Write(chunk); err != nil {
				t.Fatal(err)
			}
		}
		var scripts []string
		var forwarded []byte
		for r := w.requests.next(); r != nil; r = w.requests.next() {
			scripts = append(scripts, r.script())
			forwarded = append(forwarded, r.messages...)
		}
		if !slices.Equal(scripts, want) || !bytes.Equal(forwarded, stream) {
			t.Fatalf("writes of %d bytes give the requests %q with the messages %q", size, scripts, forwarded)
		}
	}
}

func TestMalformedMessagesCauseNoPanic(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	valid := slices.Concat(runStatement("a", "SELECT 1"), serverError{"42P01", "text"}.encode(errorMessage, "ERROR"))
	rejected := 0
	for range 5000 {
		stream := slices.Clone(valid)
		for range 3 {
			stream[random.IntN(len(stream))] = []byte{0, 1, 4, 'P', 'Q', 0xff}[random.IntN(6)]
		}
		if _, err := startedWire(t).Write(stream); err != nil {
			rejected++
		}
	}
	if rejected == 0 {
		t.Error("no invalid length was rejected")
	}
	if m, err := readMessage(bytes.NewReader([]byte("HTTP/1.1 400 Bad Request"))); err == nil || errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("another protocol is read as %d bytes and %v, want an invalid length", len(m), err)
	}
}

func TestReadFollowsDeadlineAndClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startedWire(t)
		wantRead := func(want error) {
			t.Helper()
			if _, err := w.Read(make([]byte, 1)); !errors.Is(err, want) {
				t.Errorf("Read returned %v, want %v", err, want)
			}
		}
		_ = w.SetDeadline(time.Now().Add(time.Millisecond))
		wantRead(os.ErrDeadlineExceeded)
		w.deliver([]byte("x"))
		wantRead(os.ErrDeadlineExceeded)
		_ = w.SetDeadline(time.Time{})
		wantRead(nil)
		time.AfterFunc(time.Millisecond, func() { _ = w.Close() })
		wantRead(net.ErrClosed)
	})
}
