package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/lib/network/pki"
	"github.com/semanode/sema/transport/tlsfiles"
)

// This example runs a temporary single-node cluster. For three nodes, start one on each of three machines, all with
// the same list of peers.
func ExampleOpen() {
	dir, err := os.MkdirTemp("", "sema")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()

	config := cluster.NewConfig("n1", filepath.Join(dir, "n1"), cluster.Peer{ID: "n1", Addr: "127.0.0.1:7373"})
	config.RaftAddr = "127.0.0.1:0" // any free port, because no other node connects
	node, err := cluster.Open(ctx, config)
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close() // transfers leadership first, if there are other nodes
	if err := node.WaitLeader(ctx); err != nil {
		log.Fatal(err)
	}

	mine, err := node.Acquire(ctx, "nightly-report", "host-7", 30*time.Second)
	if err != nil {
		log.Fatal(err)
	}
	theirs, err := node.Acquire(ctx, "nightly-report", "host-8", 30*time.Second)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(mine.Status, mine.Owner)
	fmt.Println(theirs.Status, theirs.Owner)
	// Output:
	// ACQUIRED host-7
	// OWNED_BY_SOMEONE_ELSE host-7
}

// An in-process client acquires, waits for and renews locks like a network client. It
// also works on a follower.
func ExampleNode_Client() {
	dir, err := os.MkdirTemp("", "sema")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	ctx := context.Background()
	config := cluster.NewConfig("n1", filepath.Join(dir, "n1"), cluster.Peer{ID: "n1", Addr: "127.0.0.1:7373"})
	config.RaftAddr = "127.0.0.1:0" // any free port, because no other node connects
	node, err := cluster.Open(ctx, config)
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	c := node.Client()
	defer c.Close()

	lock, err := c.Lock(ctx, "nightly-report", client.LockOptions{Owner: "host-7"})
	if err != nil {
		log.Fatal(err)
	}
	_, err = c.TryLock(ctx, "nightly-report", client.LockOptions{Owner: "host-8"})
	fmt.Println("second acquire rejected:", errors.Is(err, sema.ErrHeld))
	fmt.Println(lock.Unlock(ctx))
	// Output:
	// second acquire rejected: true
	// <nil>
}

// PeerTLS secures the connections between nodes, and TLS those of clients. Both use renewed files without a restart.
func ExampleConfig_peerTLS() {
	dir := createCertificates() // as by "semanode cert ca" and "semanode cert node n1 --host 127.0.0.1"
	defer os.RemoveAll(dir)
	ca := filepath.Join(dir, "ca.pem")
	cert := filepath.Join(dir, "n1.pem")
	key := filepath.Join(dir, "n1-key.pem")

	peer, err := tlsfiles.Open(tlsfiles.Config{Use: tlsfiles.Node, CA: ca, Cert: cert, Key: key})
	if err != nil {
		log.Fatal(err)
	}
	defer peer.Close()
	server, err := tlsfiles.Open(tlsfiles.Config{Use: tlsfiles.Server, CA: ca, Cert: cert, Key: key})
	if err != nil {
		log.Fatal(err)
	}
	defer server.Close()

	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	config := cluster.NewConfig("n1", filepath.Join(dir, "n1"), cluster.Peer{ID: "n1", Addr: "127.0.0.1:7373"})
	config.RaftAddr = "127.0.0.1:0" // any free port, because no other node connects
	config.GRPCAddr = "127.0.0.1:0"
	config.PeerTLS = peer.Current // the method itself, which the node calls for each handshake
	config.TLS = server.Server()  // requires client certificates, because CA is set
	node, err := cluster.Open(ctx, config)
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	if err := node.WaitReady(ctx); err != nil {
		log.Fatal(err)
	}
	fmt.Println(node.ID(), "is ready")
	// Output: n1 is ready
}

// createCertificates returns a new directory with ca.pem, n1.pem and n1-key.pem.
func createCertificates() string {
	from, to := pki.Valid(time.Hour)
	authority, ca, err := pki.NewAuthority("example", from, to)
	if err != nil {
		log.Fatal(err)
	}
	node, err := authority.Issue(pki.Request{Name: "n1", Hosts: []string{"node.sema", "127.0.0.1"},
		Server: true, Client: true, From: from, To: to})
	if err != nil {
		log.Fatal(err)
	}
	dir, err := os.MkdirTemp("", "sema")
	if err != nil {
		log.Fatal(err)
	}
	for name, data := range map[string][]byte{"ca.pem": ca.Cert, "n1.pem": node.Cert, "n1-key.pem": node.Key} {
		if err := os.WriteFile(filepath.Join(dir, name), data, 0o600); err != nil {
			log.Fatal(err)
		}
	}
	return dir
}
