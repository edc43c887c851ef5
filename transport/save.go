package transport

import (
	"context"
	"io"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/semanode/sema/internal/rpcclient"
	"github.com/semanode/sema/transport/semav1"
)

const (
	// saveStall is how long a client may pause while it reads a backup. During the backup, the
	// state machine keeps old values for it, and their number grows.
	saveStall = 30 * time.Second
	// savePiece is the most bytes that one message carries.
	savePiece = 128 << 10
)

// backupHandler is the gRPC service for backups over a Backend.
type backupHandler struct {
	semav1.UnimplementedBackupServer
	*handler
}

// Save implements semav1.BackupServer. If the client reads nothing for too long, Save returns. That
// ends the stream, and with it the goroutine that is blocked in sending.
func (h backupHandler) Save(m *semav1.SaveRequest, stream grpc.ServerStreamingServer[semav1.SaveResponse]) error {
	stalled := make(chan struct{})
	w := &saveWriter{send: stream.Send, watch: time.AfterFunc(saveStall, sync.OnceFunc(func() { close(stalled) }))}
	w.watch.Stop()
	ended := make(chan error, 1)
	go func() { ended <- h.save(stream.Context(), m, w) }() // ends with the stream
	select {
	case err := <-ended:
		return err
	case <-stalled:
		return status.Errorf(codes.DeadlineExceeded, "backup aborted: the client read nothing for %v", saveStall)
	}
}

// saveWriter sends what is written to it. It is used by one goroutine at a time.
type saveWriter struct {
	send  func(*semav1.SaveResponse) error
	watch *time.Timer // runs while something is being sent; nil: for a caller in this process
}

// Write implements [io.Writer].
func (w *saveWriter) Write(p []byte) (int, error) {
	done := 0
	for done < len(p) {
		part := p[done:min(len(p), done+savePiece)]
		if err := w.piece(part); err != nil {
			return done, err
		}
		done += len(part)
	}
	return done, nil
}

func (w *saveWriter) piece(data []byte) error {
	if w.watch != nil {
		w.watch.Reset(saveStall)
		defer w.watch.Stop()
	}
	return w.send(&semav1.SaveResponse{Data: data})
}

// save writes a backup of this node or, if it does not lead, of the leader. After the first byte
// was sent, it does not try another node.
func (h *handler) save(ctx context.Context, m *semav1.SaveRequest, w *saveWriter) error {
	local := func() (*semav1.SaveResponse, error) {
		saver, ok := h.backend.(Saver)
		if !ok {
			return nil, status.Error(codes.Unimplemented, "this node does not support backups")
		}
		return &semav1.SaveResponse{}, saver.Save(ctx, SaveRequest{Stale: m.GetStale()}, w)
	}
	_, err := serve(ctx, h, m, h.saveAtLeader(w), local)
	return err
}

// saveAtLeader returns a method that takes a backup of the leader and writes it to w. It has the
// form of the calls of package sema.v1 that are passed on.
func (h *handler) saveAtLeader(w *saveWriter) remoteMethod[semav1.SaveRequest, semav1.SaveResponse] {
	return func(_ semav1.SemaClient, ctx context.Context, m *semav1.SaveRequest, opts ...grpc.CallOption) (*semav1.SaveResponse, error) {
		leader, ok := rpcclient.ForwardedTo(ctx)
		if !ok {
			return nil, status.Error(codes.Internal, "no leader to forward the backup request to")
		}
		peer, err := h.peers.Backup(leader.RaftAddr)
		if err != nil {
			return nil, err
		}
		if err := ReceiveSave(peer, ctx, m, w, opts...); err != nil {
			return nil, err
		}
		return &semav1.SaveResponse{}, nil
	}
}

// Save writes a backup file, like Save of semav1.BackupServer.
func (l *Local) Save(ctx context.Context, req SaveRequest, to io.Writer) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(l.handler.stopping, cancel)()
	w := &saveWriter{send: func(m *semav1.SaveResponse) error {
		if err := ctx.Err(); err != nil {
			return context.Cause(ctx)
		}
		_, err := to.Write(m.GetData())
		return err
	}}
	return ErrorFromStatus(l.handler.save(inProcess(ctx, nil), &semav1.SaveRequest{Stale: req.Stale}, w))
}
