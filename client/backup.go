package client

import (
	"context"
	"io"

	"github.com/semanode/sema"
)

// Save writes a backup of the cluster, in the format of package backup. The backup includes every
// change that was acknowledged before the call, and the cluster keeps serving while it is taken.
// Save tries nodes until one starts sending or ctx is done.
//
// If Save returns an error, discard whatever it wrote. [cluster.ReadBackup] checks whether a file is
// complete. If the node is already sending another backup, Save returns [sema.ErrOverloaded]. So does
// a stale backup of a node that has not applied its log since it started.
//
// [cluster.ReadBackup]: https://pkg.go.dev/github.com/semanode/sema/cluster#ReadBackup
func (c *Client) Save(ctx context.Context, req sema.SaveRequest, to io.Writer) error {
	return c.caller.Save(ctx, req, to)
}
