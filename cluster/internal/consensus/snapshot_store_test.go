package consensus

import (
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// While a snapshot arrives, the node can vote, follow the next leader, and take a snapshot from that.
func TestElectionWhileASnapshotArrives(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFollower(t)
		late, sender := io.Pipe()
		answered := make(chan raft.RPCResponse, 1)
		f.requests <- raft.RPC{Command: snapshotOf(1, 9, 1, "8.1 9.1"), Reader: late, RespChan: answered}
		if _, err := io.WriteString(sender, "8.1"); err != nil {
			t.Fatal(err)
		}
		vote := &raft.RequestVoteRequest{RPCHeader: leaderHeader(2), Term: 2, LastLogIndex: 9, LastLogTerm: 1, LeadershipTransfer: true}
		if !f.roundTrip(vote).(*raft.RequestVoteResponse).Granted {
			t.Fatal("the node did not vote")
		}
		if !f.snapshot(2, 9, 1, "8.1 9.1") {
			t.Fatal("the next leader's snapshot is refused")
		}
		f.awaitState("8.1 9.1")
		if _, err := io.WriteString(sender, " 9.1"); err != nil {
			t.Fatal(err)
		}
		if err := sender.Close(); err != nil {
			t.Fatal(err)
		}
		if a := <-answered; a.Error == nil {
			t.Errorf("the first leader got %+v, want an error", a.Response)
		}
		if !f.append(2, 9, 1, 10, 10) {
			t.Fatal("the next entry was rejected")
		}
		f.awaitState("8.1 9.1 10.2")
	})
}

// A snapshot from the leader has arrived, and waits until the node has stopped writing one of its own, which may take
// long on a slow disk. The node can vote in the meantime.
func TestElectionWhileASnapshotWaitsForAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFollower(t)
		own := slowSnapshot{make(chan struct{}), make(chan struct{})}
		f.machine.snapshot = own
		if !f.append(1, 1, 1, 3, 3) {
			t.Fatal("entries were rejected")
		}
		f.awaitState("2.1 3.1")
		taken := f.raft.Snapshot()
		<-own.begun
		installed := make(chan bool)
		go func() { installed <- f.snapshot(1, 9, 1, "9.1") }()
		synctest.Wait()
		voted := make(chan raft.RPCResponse, 1)
		vote := raft.RPC{RespChan: voted,
			Command: &raft.RequestVoteRequest{RPCHeader: leaderHeader(2), Term: 2, LastLogIndex: 9, LastLogTerm: 1, LeadershipTransfer: true}}
		go func() { f.requests <- vote }()
		synctest.Wait()
		if len(voted) == 0 {
			t.Error("the node did not vote")
		}
		close(own.resume)
		if a := <-voted; !a.Response.(*raft.RequestVoteResponse).Granted {
			t.Error("the node denied its vote to an up-to-date candidate")
		}
		<-installed
		_ = taken.Error() // the node's own snapshot was given up
	})
}

// A snapshot that does not arrive completely changes nothing.
func TestTruncatedSnapshotIsDiscarded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFollower(t)
		req := snapshotOf(1, 9, 1, "8.1 9.1")
		answered := make(chan raft.RPCResponse, 1)
		f.requests <- raft.RPC{Command: req, Reader: strings.NewReader("8.1"), RespChan: answered}
		if a := <-answered; !errors.Is(a.Error, errIncomplete) {
			t.Errorf("got %+v, %v, want errIncomplete", a.Response, a.Error)
		}
		if !f.append(1, 1, 1, 2, 2) {
			t.Fatal("entries were rejected")
		}
		f.awaitState("2.1")
	})
}

// hungSnapshots is a disk on which the creation of a snapshot hangs until resume is closed.
type hungSnapshots struct {
	raft.SnapshotStore
	resume chan struct{}
}

func (s hungSnapshots) Create(raft.SnapshotVersion, uint64, uint64, raft.Configuration, uint64, raft.Transport) (raft.SnapshotSink, error) {
	<-s.resume
	return nil, errors.New("too late")
}

// If a node's disk hangs, the leader sends its snapshot again and again. The node must not keep more than a few of
// them.
func TestHungDiskLimitsIncomingSnapshots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFollower(t)
		disk := hungSnapshots{resume: make(chan struct{})}
		f.filter.node.Load().snapshots.SnapshotStore = disk
		responses := make(chan raft.RPCResponse, 10)
		for range cap(responses) {
			f.requests <- raft.RPC{Command: snapshotOf(1, 9, 1, "8.1 9.1"), Reader: strings.NewReader("8.1 9.1"), RespChan: responses}
		}
		synctest.Wait()
		if waiting := cap(responses) - len(responses); waiting != maxReceiving {
			t.Errorf("%d snapshots are pending, want %d", waiting, maxReceiving)
		}
		close(disk.resume)
		for range cap(responses) {
			if a := <-responses; a.Error == nil {
				t.Errorf("got %+v, want an error", a.Response)
			}
		}
	})
}

// A connection is closed if it stalls in the middle of a request, but may be idle between requests.
func TestStalledConnectionIsClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		other, own := net.Pipe()
		c := &incomingConn{Conn: own, timeout: 2 * time.Second, disconnects: newDisconnects()}
		defer other.Close()
		writeAfter := func(after time.Duration) {
			time.AfterFunc(after, func() { _, _ = other.Write([]byte("x")) }) // fails if the connection is closed
		}
		readOnce := func() error { _, err := c.Read(make([]byte, 10)); return err }
		for range 2 {
			for _, after := range []time.Duration{time.Hour, time.Second, time.Second, time.Second} {
				writeAfter(after)
				if err := readOnce(); err != nil {
					t.Fatalf("after %v: %v", after, err)
				}
			}
			go func() { _, _ = other.Read(make([]byte, 10)) }()
			if _, err := c.Write([]byte("answer")); err != nil {
				t.Fatal(err)
			}
		}
		writeAfter(0)
		if err := readOnce(); err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		if err := readOnce(); err == nil || time.Since(began) != 2*time.Second {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
		if readOnce() == nil {
			t.Error("the connection was not closed")
		}
	})
}
