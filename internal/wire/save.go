package wire

import (
	"context"
	"errors"
	"io"

	"google.golang.org/grpc"

	"github.com/semanode/sema/internal/wire/semav1"
)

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
