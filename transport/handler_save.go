package transport

import (
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/semanode/sema/transport/semav1"
)

const (
	// saveStall is how long a client may pause while it reads a backup. During the backup, the state
	// machine retains a growing number of old values.
	saveStall = 30 * time.Second
	// savePiece is the maximum number of bytes in one message.
	savePiece = 128 << 10
)

// Save returns if the client reads nothing for too long. That ends the stream, and with it the
// goroutine that is blocked in sending.
func (h *handler) Save(m *semav1.SaveRequest, stream grpc.ServerStreamingServer[semav1.SaveResponse]) error {
	ctx, c := h.caller(stream.Context())
	stalled := make(chan struct{})
	w := &saveWriter{stream: stream, stall: time.AfterFunc(saveStall, sync.OnceFunc(func() { close(stalled) }))}
	w.stall.Stop()
	ended := make(chan error, 1)
	go func() { ended <- c.Save(ctx, SaveRequest{Stale: m.GetStale()}, w) }()
	select {
	case err := <-ended:
		return ErrorToStatus(err)
	case <-stalled:
		return status.Errorf(codes.DeadlineExceeded, "backup aborted: the client read nothing for %v", saveStall)
	}
}

// saveWriter sends a backup in pieces.
type saveWriter struct {
	stream grpc.ServerStreamingServer[semav1.SaveResponse]
	stall  *time.Timer // runs while a piece is being sent
}

// Write implements [io.Writer].
func (w *saveWriter) Write(p []byte) (n int, err error) {
	defer w.stall.Stop()
	for piece := range slices.Chunk(p, savePiece) {
		w.stall.Reset(saveStall)
		if err := w.stream.Send(&semav1.SaveResponse{Data: piece}); err != nil {
			return n, err
		}
		n += len(piece)
	}
	return n, nil
}
