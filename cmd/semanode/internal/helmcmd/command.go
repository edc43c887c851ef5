// Package helmcmd implements the hidden command helm-check, which the Helm chart runs before an upgrade.
//
// It compares the release's pods with the StatefulSet that the upgrade would apply, and fails if the change would cost
// the cluster its majority or leave a member without a pod.
package helmcmd

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/semanode/sema/cmd/semanode/internal/connect"
	"github.com/semanode/sema/cmd/semanode/internal/exit"
	"github.com/semanode/sema/cmd/semanode/internal/output"
	"github.com/semanode/sema/cmd/semanode/internal/quorum"
	"github.com/semanode/sema/cmd/semanode/internal/settings"
)

// New returns the helm-check command.
func New() *cobra.Command {
	cmd := &cobra.Command{
		Use:    "helm-check --selector LABELS --replicas N --template-hash HASH",
		Short:  "Check that an upgrade of the Helm chart is safe",
		Hidden: true,
		Long: `Helm-check runs in the chart's pre-upgrade hook. It exits with 1 if the upgrade
would cost the cluster its majority or leave a member without a pod, and prints
a code that overrides the check for that upgrade. Its service account must be
allowed to list the pods of its namespace.` + output.DocsLink + "docs/operating/upgrading.md",
		Example: `  semanode helm-check --selector app.kubernetes.io/instance=sema --replicas 3 --template-hash 5d41402a`,
		Args:    cobra.NoArgs,
	}
	var (
		api      apiServer
		want     target
		override string
	)
	flags := cmd.Flags()
	flags.StringVar(&api.selector, "selector", "", "`LABELS` of the release's pods")
	flags.IntVar(&want.replicas, "replicas", 0, "number of pods after the upgrade")
	flags.StringVar(&want.templateHash, "template-hash", "", "`HASH` of the new pod template")
	flags.IntVar(&want.initialMembers, "initial-members", 0, "number of initial members after the upgrade, which must not change")
	flags.StringVar(&override, "override", "", "`CODE` from a failed check of the same upgrade")
	flags.StringVar(&api.accountDir, "service-account-dir", "", "`DIR` with the service account's token, ca.crt and namespace, if not the usual one")
	remote := &connect.Flags{}
	remote.AddEndpoints(cmd)
	flags.DurationVar(&remote.Timeout, "rpc-timeout", 10*time.Second, "how long to retry a request")

	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		switch {
		case api.selector == "", want.templateHash == "", !flags.Changed("replicas"):
			return exit.Usagef("--selector, --replicas and --template-hash are required")
		case want.replicas < 0:
			return settings.Invalid("replicas", want.replicas, "0 or more")
		case want.initialMembers < 0:
			return settings.Invalid("initial-members", want.initialMembers, "0 or more")
		case remote.Timeout <= 0:
			return settings.Invalid("rpc-timeout", remote.Timeout, "more than 0")
		}
		api.host = os.Getenv("KUBERNETES_SERVICE_HOST")
		api.port = os.Getenv("KUBERNETES_SERVICE_PORT")
		api.timeout = remote.Timeout
		cluster := &lazyCluster{flags: remote}
		defer cluster.close()
		c := checker{api: api, query: cluster.query, patience: remote.Timeout}
		reason, err := c.run(cmd.Context(), want, override)
		if err != nil {
			return &exit.Error{Code: exit.Failure, Err: err} // also if the cause is a usage error, such as a missing secret
		}
		_, err = fmt.Fprintln(cmd.OutOrStdout(), "the upgrade may proceed: "+reason)
		return err
	}
	return cmd
}

// lazyCluster connects at the first query, because the credentials do not exist yet during a first install.
type lazyCluster struct {
	flags *connect.Flags
	conn  *connect.Conn
}

func (c *lazyCluster) query(ctx context.Context) (quorum.Sample, error) {
	if c.conn == nil {
		conn, err := c.flags.Open()
		if err != nil {
			return quorum.Sample{}, err
		}
		c.conn = conn
	}
	ctx, cancel := context.WithTimeout(ctx, c.flags.Timeout)
	defer cancel()
	return quorum.Query(ctx, c.conn.Client)
}

func (c *lazyCluster) close() {
	if c.conn != nil {
		c.conn.Close()
	}
}
