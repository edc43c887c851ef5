package raftport_test

import (
	"bytes"
	"strings"
	"testing"

	"github.com/semanode/sema/internal/server/raftport"
	"github.com/semanode/sema/internal/testutil/fuzz"
)

// helloConn is a connection that delivers a hello and records the response.
type helloConn struct {
	input    *bytes.Reader
	response bytes.Buffer
}

func (i *helloConn) Read(p []byte) (int, error)  { return i.input.Read(p) }
func (i *helloConn) Write(p []byte) (int, error) { return i.response.Write(p) }

// isValidHello reports whether this is a hello to member n1 of cluster 1. It does not use the code
// under test.
func isValidHello(data []byte) bool {
	if len(data) < len(hello) || string(data[:5]) != "SEMA\x02" {
		return false
	}
	kind := raftport.StreamKind(data[5])
	cluster := data[6:22]
	n := int(data[22])
	if n > 128 || len(data) < len(hello)+n {
		return false
	}
	switch kind {
	case raftport.GuestStream:
		return true
	case raftport.RaftStream, raftport.GRPCStream:
		member := string(data[23 : 23+n])
		return bytes.Equal(cluster, hello[6:22]) && (member == "" || member == "n1")
	}
	return false
}

// FuzzHello sends anything to the raft port of cluster 1. Only a correct hello is accepted, and
// little is read beyond it.
func FuzzHello(tf *testing.F) {
	f := fuzz.New(tf, 20_000)
	f.Add(hello)
	f.Add(hello[:len(hello)-1])
	f.Add(append(bytes.Clone(hello), "more"...))
	f.Add([]byte("SEMA\x02\x01"))
	f.Add(append(bytes.Clone(hello[:22]), "\x02n1"...))
	f.Add(append(bytes.Clone(hello[:22]), "\x02n2"...))
	f.Add(append(bytes.Clone(hello[:22]), "\xff"+strings.Repeat("n", 255)...))
	f.Add(append([]byte("SEMA\x02\x03"), make([]byte, 17)...))
	f.Add([]byte("SEMA\x01\x01"))
	f.Add([]byte("GET / HTTP/1.1\r\nHost: localhost\r\n\r\n"))
	f.Add([]byte("\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03 and a ClientHello"))
	f.Fuzz(func(t *testing.T, data []byte) {
		conn := &helloConn{input: bytes.NewReader(data)}
		kind, err := raftport.ReadHello(conn)
		if good := isValidHello(data); (err == nil) != good {
			t.Fatalf("kind %d, %v, want accepted = %v", kind, err, good)
		}
		response := conn.response.Bytes()
		acknowledged := bytes.Equal(response, []byte{1})
		if len(response) > 1 || acknowledged != (err == nil) {
			t.Fatalf("got response %x with error %v", response, err)
		}
		if read := len(data) - conn.input.Len(); read > len(hello)+128 {
			t.Fatalf("%d bytes were read", read)
		}
	})
}
