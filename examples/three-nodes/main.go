// Three-nodes is one of three processes that form a cluster and take turns holding a lock. Its argument is the ID of its
// node: n1, n2 or n3. See docs/guides/embedding.md.
//
// If you stop all three, the last one has no majority and cannot release a lock that it holds. After you start them
// again, the first turn may therefore have to wait for that lock's TTL of 30 s.
//
// To use a copy of this program, run "go mod init three-nodes" in its directory, add Sema to that module as
// docs/clients/go.md describes, and run "go install".
package main

import (
	"context"
	"errors"
	"log"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/cluster"
)

var peers = []cluster.Peer{
	{ID: "n1", Addr: "127.0.0.1:7381"},
	{ID: "n2", Addr: "127.0.0.1:7382"},
	{ID: "n3", Addr: "127.0.0.1:7383"},
}

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: three-nodes n1|n2|n3")
	}
	if err := run(os.Args[1]); err != nil && !errors.Is(err, context.Canceled) {
		log.Fatal(err)
	}
}

func run(id string) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	config := cluster.NewConfig(id, "sema-"+id, peers...)
	node, err := cluster.Open(ctx, config)
	if err != nil {
		return err
	}
	defer node.Close()
	c := node.Client() // works on any node, and follows leader changes
	defer c.Close()

	for {
		lock, err := c.Lock(ctx, "report", client.LockOptions{})
		if err != nil {
			return errors.Join(err, node.Err())
		}
		log.Println(id, "holds the lock with token", lock.Token())
		select {
		case <-time.After(time.Second): // stands for the work
		case <-lock.Context().Done(): // the lock is lost, or the program is stopping
		}
		if err := lock.Unlock(ctx); err != nil {
			log.Print(err)
		}
	}
}
