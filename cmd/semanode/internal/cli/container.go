package cli

import (
	"github.com/spf13/cobra"

	"github.com/semanode/sema/cmd/semanode/internal/output"
)

// newContainerTopic returns the help topic that "docker run semanode" shows when it is given no
// command.
func newContainerTopic() *cobra.Command {
	return &cobra.Command{
		Use:   "container",
		Short: "How to run the container image",
		Long: `The container image runs any semanode command: a node, a development cluster or
a client. "docker run --rm semanode --help" lists the commands.

Examples:
  # a development cluster, reachable from this machine only
  docker run --rm -p 127.0.0.1:7362:7362 semanode dev

  # three nodes on this machine, each with its own volume
  docker network create sema
  for i in 1 2 3; do
    docker run -d --name n$i --network sema -v n$i:/data semanode serve \
      --id n$i --raft-addr n$i:7373 --grpc-addr 0.0.0.0:7362 --insecure \
      --peers n1=n1:7373,n2=n2:7373,n3=n3:7373
  done
  docker exec n1 semanode status

A node stores its state in /data and runs as user 65532. --insecure allows
connections without TLS, so use it only on a network that is limited to the
nodes and their clients.` + output.DocsLink + "docs/operating/install.md",
	}
}
