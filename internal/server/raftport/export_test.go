package raftport

import (
	"io"
	"net"
)

// ReadHello reads the hello of a connection to member n1 of cluster 1.
func ReadHello(conn io.ReadWriter) (StreamKind, error) {
	m := &Mux{cluster: [16]byte{1}, member: "n1", streams: map[StreamKind]chan net.Conn{RaftStream: make(chan net.Conn), GRPCStream: make(chan net.Conn), GuestStream: make(chan net.Conn)}}
	return m.serveHello(conn)
}
