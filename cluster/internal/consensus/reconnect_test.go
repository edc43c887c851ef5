package consensus

import (
	"errors"
	"io"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// recordingListener records the connections that it accepts, so that the test can close them.
type recordingListener struct {
	net.Listener
	conns chan net.Conn
}

func (l recordingListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err == nil {
		l.conns <- conn
	}
	return conn, err
}

// After a member was restarted, it gets the next request for its vote, although all connections that were kept to it
// are broken.
func TestVoteOverBrokenConnections(t *testing.T) {
	t.Parallel()
	conns := make(chan net.Conn, 2*maxPool)
	listen := func() *raft.NetworkTransport {
		lis, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		return raft.NewNetworkTransport(plainStream{recordingListener{lis, conns}}, maxPool, time.Minute, io.Discard)
	}
	member := listen()
	candidate := newTransport(listen(), TransportConfig{ElectionTimeout: time.Minute / 2})
	defer func() {
		if err := errors.Join(candidate.Close(), member.Close()); err != nil {
			t.Error(err)
		}
	}()
	roundTrip := func() error {
		return candidate.RequestPreVote("n2", member.LocalAddr(), new(raft.RequestPreVoteRequest), new(raft.RequestPreVoteResponse))
	}
	var asking sync.WaitGroup
	var asked []raft.RPC
	for range maxPool { // each request needs its own connection, because none has completed yet
		asking.Go(func() {
			if err := roundTrip(); err != nil {
				t.Error(err)
			}
		})
		asked = append(asked, <-member.Consumer())
	}
	for _, rpc := range asked {
		rpc.Respond(new(raft.RequestPreVoteResponse), nil)
	}
	asking.Wait()
	for range maxPool {
		if err := (<-conns).Close(); err != nil {
			t.Error(err)
		}
	}
	asking.Go(func() {
		rpc := <-member.Consumer()
		rpc.Respond(new(raft.RequestPreVoteResponse), nil)
	})
	if err := roundTrip(); err != nil {
		t.Fatal(err)
	}
	asking.Wait()
}
