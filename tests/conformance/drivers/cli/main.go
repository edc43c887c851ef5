//go:build linux

// Cli is the conformance driver for "semanode lock".
//
// Usage:
//
//	cli PATH-OF-SEMANODE
//
// Each acquisition is one run of "semanode lock". The command that runs under the lock is this program again, with
// the argument -block, the variant of the block and the interval of its heartbeats.
package main

import (
	"log"
	"os"

	"github.com/semanode/sema/tests/conformance/protocol"
)

const blockArg = "-block"

func main() {
	if len(os.Args) > 3 && os.Args[1] == blockArg {
		if err := runBlock(protocol.Block(os.Args[2]), os.Args[3], os.Args[4:]); err != nil {
			log.Fatal(err)
		}
		return
	}
	if len(os.Args) != 2 {
		log.Fatal("usage: cli PATH-OF-SEMANODE")
	}
	self, err := os.Executable()
	if err != nil {
		log.Fatal(err)
	}
	server := protocol.Server{
		Features: []protocol.Feature{
			protocol.FeatureInProcess, protocol.FeatureCancel, protocol.FeatureCutoff, protocol.FeatureMulti, protocol.FeaturePromptLoss,
			protocol.FeatureBlocks, protocol.FeaturePing, protocol.FeatureWindDown, protocol.FeaturePool, protocol.FeatureTLS,
			protocol.FeatureAccessToken, protocol.FeatureJWT, protocol.FeatureResume,
		},
		OpenCommand: func(open protocol.Command) (protocol.Client, error) {
			return cli{semanode: os.Args[1], self: self, open: open, warnings: os.Getenv(protocol.WarningsEnv) != ""}, nil
		},
	}
	if err := server.Serve(os.Stdin, os.Stdout); err != nil {
		log.Fatal(err)
	}
}
