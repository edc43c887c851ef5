// Embed runs a single-node cluster inside this process and acquires a lock from it.
//
// Set GRPCAddr in the node's configuration to serve other processes too. An address that other machines
// can reach requires TLS; see docs/operating/security.md.
package main

import (
	"context"
	"fmt"
	"log"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/cluster"
)

func main() {
	if err := run(context.Background(), "127.0.0.1:7373"); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, addr string) error {
	config := cluster.NewConfig("n1", "sema-data", cluster.Peer{ID: "n1", Addr: addr})
	node, err := cluster.Open(ctx, config)
	if err != nil {
		return err
	}
	defer node.Close()

	c := node.Client() // calls the node in process
	defer c.Close()
	lock, err := c.Lock(ctx, "nightly-report", client.LockOptions{})
	if err != nil {
		return err
	}
	fmt.Println("holding under token", lock.Token())
	return lock.Unlock(ctx)
}
