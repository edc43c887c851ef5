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
)

// This example runs a single-node cluster. For three nodes, start one on each of three machines, all with
// the same list of peers.
func ExampleOpen() {
	dir, err := os.MkdirTemp("", "sema")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()

	node, err := cluster.Open(ctx, cluster.Config{
		ID:       "n1",
		DataDir:  filepath.Join(dir, "n1"),
		RaftAddr: "127.0.0.1:0",
		Peers:    []cluster.Peer{{ID: "n1", Addr: "127.0.0.1:7373"}},
	})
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
	fmt.Println(mine.Status, mine.Token)
	fmt.Println(theirs.Status, theirs.Owner)
	// Output:
	// ACQUIRED 1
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
	node, err := cluster.Open(ctx, cluster.Config{
		ID:       "n1",
		DataDir:  filepath.Join(dir, "n1"),
		RaftAddr: "127.0.0.1:0",
		Peers:    []cluster.Peer{{ID: "n1", Addr: "127.0.0.1:7373"}},
	})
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
	fmt.Println("token", lock.Token(), "second acquire rejected:", errors.Is(err, sema.ErrHeld))
	fmt.Println(lock.Unlock(ctx))
	// Output:
	// token 1 second acquire rejected: true
	// <nil>
}
