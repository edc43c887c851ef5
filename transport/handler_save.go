package transport

import (
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
)

const (
	// saveStallTimeout is how long a client may pause while it reads a backup. It is limited because
	// the state machine retains a growing number of old values during the backup.
	saveStallTimeout = 30 * time.Second
	// saveChunkBytes is the maximum number of bytes in one message.
	saveChunkBytes = 128 << 10
)

// Save streams a backup. It returns early if the client stalls, which ends the stream and unblocks the
// sending goroutine.
func (h *handler) Save(m *semav1.SaveRequest, stream grpc.ServerStreamingServer[semav1.SaveResponse]) error {
	ctx, c := h.caller(stream.Context())
	stalled := make(chan struct{})
	w := &saveWriter{stream: stream, stall: time.AfterFunc(saveStallTimeout, sync.OnceFunc(func() { close(stalled) }))}
	w.stall.Stop()
	ended := make(chan error, 1)
	go func() { ended <- c.Save(ctx, sema.SaveRequest{Stale: m.GetStale()}, w) }()
	select {
	case err := <-ended:
		return wire.ErrorToStatus(err)
	case <-stalled:
		return status.Errorf(codes.DeadlineExceeded, "backup aborted: the client read nothing for %v", saveStallTimeout)
	}
}

// saveWriter sends a backup in chunks.
type saveWriter struct {
	stream grpc.ServerStreamingServer[semav1.SaveResponse]
	stall  *time.Timer // runs while a chunk is being sent
}

func (w *saveWriter) Write(p []byte) (n int, err error) {
	defer w.stall.Stop()
	for chunk := range slices.Chunk(p, saveChunkBytes) {
		w.stall.Reset(saveStallTimeout)
		if err := w.stream.Send(&semav1.SaveResponse{Data: chunk}); err != nil {
			return n, err
		}
		n += len(chunk)
	}
	return n, nil
}
