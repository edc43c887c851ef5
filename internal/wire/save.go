package wire

import (
	"context"
	"errors"
	"io"

	"google.golang.org/grpc"

	"github.com/semanode/sema"
	"github.com/semanode/sema/transport/semav1"
)

// Saver is a [Backend] that can write backups.
type Saver interface {
	// Save writes a backup file to the given writer, and returns the error of any failed write. On a
	// node that is not the leader, it writes nothing and returns [sema.NotLeaderError], unless
	// req.Stale is set.
	Save(ctx context.Context, req sema.SaveRequest, to io.Writer) error
}

// ReceiveSave calls Save and copies the backup to the given writer. It returns the error of the
// call or of a failed write.
func ReceiveSave(c semav1.BackupClient, ctx context.Context, m *semav1.SaveRequest, to io.Writer, opts ...grpc.CallOption) error {
	ctx, cancel := context.WithCancel(ctx) // releases the stream if it is not read to its end
	defer cancel()
	stream, err := c.Save(ctx, m, opts...)
	if err != nil {
		return err
	}
	for {
		resp, err := stream.Recv()
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return err
		}
		if _, err := to.Write(resp.GetData()); err != nil {
			return err
		}
	}
}
