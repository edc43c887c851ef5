// Snapshotter runs the node n1 with a snapshot after every second in which its log has grown, until it is killed.
// "tests/compat/check record" builds it with the previous release, whose CLI has no such setting.
//
//	snapshotter DATA-DIR RAFT-ADDR CLIENT-ADDR NAMESPACE
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/semanode/sema/cluster"
)

func main() {
	cfg := cluster.NewConfig("n1", os.Args[1], cluster.Peer{ID: "n1", Addr: os.Args[2]})
	cfg.GRPCAddr = os.Args[3]
	cfg.Namespace = os.Args[4]
	cfg.SnapshotThreshold = 1
	cfg.SnapshotInterval = time.Second
	if _, err := cluster.Open(context.Background(), cfg); err != nil {
		log.Fatal(err)
	}
	fmt.Println("ready")
	select {}
}
