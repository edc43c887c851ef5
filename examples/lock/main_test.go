package main

import (
	"context"
	"log"
	"os"

	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/network/loopback"
)

// The program runs unchanged against a real node, except for the address.
func Example() {
	dir, err := os.MkdirTemp("", "sema-example-")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	raftAddr := loopback.FreeAddr()
	endpoints = []string{loopback.FreeAddr()}
	node, err := cluster.Open(context.Background(), cluster.Config{
		ID: "n1", DataDir: dir, RaftAddr: raftAddr, GRPCAddr: endpoints[0],
		Peers: []cluster.Peer{{ID: "n1", Addr: raftAddr}},
	})
	if err != nil {
		log.Print(err)
		return
	}
	defer node.Close()
	main()
	// Output: writing under token 1
}
