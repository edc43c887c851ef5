package simsql

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"path/filepath"
	"reflect"
	"slices"
	"testing"

	"github.com/semanode/sema/internal/testutil/fuzz"
)

func startupPacket(code uint32, body string) []byte {
	packet := binary.BigEndian.AppendUint32(nil, uint32(startupHeaderSize+len(body)))
	packet = binary.BigEndian.AppendUint32(packet, code)
	return append(packet, body...)
}

// writeResult is what a connection makes of a driver's bytes.
type writeResult struct {
	requests collector
	replies  string
	rejected bool
}

// writeInChunks writes a stream to a new connection, up to the first error.
func writeInChunks(t *testing.T, socket string, started bool, stream []byte, size int) writeResult {
	t.Helper()
	conn, err := new(Database).Dial(idleProcess{}, "unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	w := conn.(*wire)
	w.started = started
	for chunk := range slices.Chunk(stream, size) {
		if _, err = w.Write(chunk); err != nil {
			break
		}
	}
	return writeResult{requests: w.requests, replies: w.output.String(), rejected: err != nil}
}

// A driver's bytes have the same result in one write as in many, both before and during a session.
func FuzzDriverMessages(tf *testing.F) {
	f := fuzz.New(tf, 10_000)
	const protocolVersion = 3 << 16
	f.Add(false, slices.Concat(startupPacket(sslRequestCode, ""), startupPacket(protocolVersion, "user\x00a\x00\x00")))
	f.Add(false, startupPacket(cancelRequestCode, "12345678"))
	f.Add(false, []byte{tlsHandshake, 3, 1, 0, 0, 0, 0, 0})
	for _, messages := range [][]message{
		{runStatement("a", "SELECT 1"), newMessage(syncMessage, ""), newMessage(flushMessage, "")},
		{newMessage(queryMessage, "COPY t FROM STDIN\x00"), newMessage('d', "data"), newMessage(copyDoneMessage, "")},
		{newMessage(passwordMessage, "a\x00"), newMessage(queryMessage, "BEGIN\x00"), newMessage(terminateMessage, "")},
		{newMessage(parseMessage, ""), newMessage(bindMessage, ""), newMessage(copyFailMessage, "")},
	} {
		f.Add(true, []byte(slices.Concat(messages...)))
	}
	socket := filepath.Join(f.TempDir(), "absent")
	f.Fuzz(func(t *testing.T, started bool, stream []byte) {
		whole := writeInChunks(t, socket, started, stream, len(stream)+1)
		split := writeInChunks(t, socket, started, stream, 1)
		if !reflect.DeepEqual(whole, split) {
			t.Errorf("one write gives %+v, but single bytes give %+v", whole, split)
		}
	})
}

// Any message before a ReadyForQuery reaches the driver unchanged, except the start of a COPY. Only an error message is
// a failure, and a truncated response is never returned. The target adds the header, because readMessage would allocate up
// to 1 GiB for a random length.
func FuzzServerMessage(tf *testing.F) {
	f := fuzz.New(tf, 10_000)
	for _, m := range []message{
		serverError{code: lockNotAvailable, text: "timeout"}.encode(errorMessage, "ERROR"),
		newMessage(authenticationMessage, "\x00\x00\x00\x00"),
		newMessage(authenticationMessage, "\x00\x00\x00\x05salt"),
		newMessage(backendKeyMessage, "12345678"),
		newMessage(copyInMessage, "\x00\x00\x00"),
		newMessage(notificationMessage, "1234channel\x00payload\x00"),
		newMessage(readyMessage, statusFailed),
	} {
		f.Add(m.kind(), string(m.body()))
	}
	ready := newMessage(readyMessage, statusIdle)
	f.Fuzz(func(t *testing.T, kind byte, body string) {
		m := newMessage(kind, body)
		stream := slices.Concat(m, ready)
		want := stream
		switch {
		case kind == copyInMessage:
			want = ready
		case kind == readyMessage, kind == authenticationMessage && needsPassword(m):
			want = m
		}
		b := backend{reader: bufio.NewReader(bytes.NewReader(stream))}
		response, err := b.readResponse()
		if got := append(b.takeNotifications(), response...); !bytes.Equal(got, want) {
			t.Errorf("the driver receives %q, want %q", got, want)
		}
		if (err != nil) != (kind == errorMessage) {
			t.Errorf("a message of type %q gives the error %v", kind, err)
		}

		b.reader.Reset(bytes.NewReader(m[:len(m)-1]))
		if response, err := b.readResponse(); response != nil || err == nil {
			t.Errorf("a truncated message gives %q, %v, want only an error", response, err)
		}

		parsed := parseError(m)
		if again := parseError(parsed.encode(errorMessage, "ERROR")); again != parsed {
			t.Errorf("the error %q is %q after encoding it", parsed, again)
		}
	})
}
