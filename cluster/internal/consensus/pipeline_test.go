package consensus

import (
	"errors"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/semanode/sema/internal/testutil"
)

// plainStream connects to addresses without a check of which member is there.
type plainStream struct{ net.Listener }

// Dial implements [raft.StreamLayer].
func (plainStream) Dial(addr raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	_, hostPort := splitMemberAddress(addr)
	return net.DialTimeout("tcp", hostPort, timeout)
}

// A pipeline would send a lagging follower its missing entries only as fast as new ones arrive.
func TestPipelineRefusedUntilFollowerCatchesUp(t *testing.T) {
	t.Parallel()
	listen := func() *raft.NetworkTransport {
		lis, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		return raft.NewNetworkTransport(plainStream{lis}, 1, testutil.Timeout, io.Discard)
	}
	follower := listen()
	done := make(chan struct{})
	go func() {
		defer close(done)
		for {
			select {
			case rpc := <-follower.Consumer():
				rpc.Respond(&raft.AppendEntriesResponse{Success: true}, nil)
			case <-t.Context().Done():
				return
			}
		}
	}()
	leader := newTransport(listen(), TransportConfig{ElectionTimeout: time.Minute / 2, Logger: hclog.NewNullLogger()})
	t.Cleanup(func() {
		leader.closePipelines()
		if err := errors.Join(leader.Close(), follower.Close()); err != nil {
			t.Error(err)
		}
		<-done
	})
	leader.log = newAsyncLogStore(raft.NewInmemStore())
	leader.store = NewStore(StoreConfig{})
	t.Cleanup(leader.log.close)
	r, _ := newIdleRaft(t, 1000)
	leader.raft.Store(r)
	for _, c := range []struct {
		from, n uint64
		want    error
	}{
		{1, 64, raft.ErrPipelineReplicationNotSupported},
		{65, 0, raft.ErrPipelineReplicationNotSupported}, // a heartbeat
		{900, 36, raft.ErrPipelineReplicationNotSupported},
		{900, 37, nil},
		{1, 64, raft.ErrPipelineReplicationNotSupported}, // the follower has lost its log
		{1000, 1, nil},
	} {
		args := &raft.AppendEntriesRequest{PrevLogEntry: c.from - 1, Entries: entriesFrom(c.from, c.n)}
		if err := leader.AppendEntries("n2", follower.LocalAddr(), args, new(raft.AppendEntriesResponse)); err != nil {
			t.Fatal(err)
		}
		p, err := leader.AppendEntriesPipeline("n2", follower.LocalAddr())
		if !errors.Is(err, c.want) {
			t.Fatalf("a follower that has %d entries of 1000: %v, want %v", c.from+c.n-1, err, c.want)
		}
		if err == nil {
			if err := p.Close(); err != nil {
				t.Error(err)
			}
		}
	}
}

// If the log is unreadable, raft's sender exits without stopping the response reader, which would block
// raft's shutdown.
func TestResponseReaderExitsAfterDiskFailure(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		here, there := net.Pipe()
		defer there.Close()
		leader := newTransport(raft.NewNetworkTransport(pipeStream{here, make(chan struct{})}, 1, time.Second, io.Discard), TransportConfig{ElectionTimeout: time.Minute / 2, Logger: hclog.NewNullLogger()})
		leader.log = newAsyncLogStore(raft.NewInmemStore())
		leader.store = NewStore(StoreConfig{})
		broken := errors.New("read: input/output error")
		leader.store.failed.Store(&broken)
		p, err := leader.AppendEntriesPipeline("n2", "there:1")
		if err != nil {
			t.Fatal(err)
		}
		left := make(chan *raft.AppendEntriesResponse, 1)
		go func() { left <- (<-p.Consumer()).Response() }()
		synctest.Wait() // until the reader blocks
		if err := p.Close(); err != nil {
			t.Error(err)
		}
		if response := <-left; response.Success || response.Term != 0 {
			t.Errorf("raft's reader got %+v, want a failure in term 0", response)
		}
		leader.closePipelines()
		if err := leader.Close(); err != nil {
			t.Error(err)
		}
		leader.log.close()
	})
}

// pipeStream has one connection for Dial, and accepts none.
type pipeStream struct {
	net.Conn
	closed chan struct{}
}

func (s pipeStream) Dial(raft.ServerAddress, time.Duration) (net.Conn, error) { return s.Conn, nil }
func (s pipeStream) Addr() net.Addr                                           { return s.LocalAddr() }

func (s pipeStream) Accept() (net.Conn, error) {
	<-s.closed
	return nil, net.ErrClosed
}

func (s pipeStream) Close() error {
	close(s.closed)
	return nil
}
