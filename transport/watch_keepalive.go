package transport

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
)

// requestsKeepalives reports whether the client of a watch has requested keepalives. Other clients would take them
// for changes.
func requestsKeepalives(ctx context.Context) bool {
	return len(metadata.ValueFromIncomingContext(ctx, wire.KeepaliveKey)) > 0
}

// keepaliveSender sends the changes of a watch, and a keepalive every [wire.KeepaliveInterval]. Keepalives begin
// with the first change, so a rejected watch gets only its error.
type keepaliveSender struct {
	stream  grpc.ServerStream
	sending sync.Mutex                 // gRPC does not allow concurrent sends
	timer   atomic.Pointer[time.Timer] // of the next keepalive; nil before the first change
	stopped atomic.Bool
}

func (s *keepaliveSender) send(change wire.EncodedChange) error {
	s.sending.Lock()
	defer s.sending.Unlock()
	if s.timer.Load() == nil {
		if err := s.stream.SetHeader(metadata.Pairs(wire.KeepaliveKey, "1")); err != nil {
			return err
		}
		s.schedule()
	}
	return s.stream.SendMsg(change)
}

func (s *keepaliveSender) sendKeepalive() {
	if s.stopped.Load() {
		return
	}
	if s.sending.TryLock() { // otherwise the change that is being sent is the sign of life
		defer s.sending.Unlock()
		_ = s.stream.SendMsg(new(semav1.WatchResponse)) // a failure ends the stream
	}
	s.schedule()
}

func (s *keepaliveSender) schedule() {
	s.timer.Store(time.AfterFunc(wire.KeepaliveInterval, s.sendKeepalive))
}

// stop ends the keepalives. It must not wait for a keepalive that is being sent: if the
// client does not read, that send ends only after the handler has returned.
func (s *keepaliveSender) stop() {
	s.stopped.Store(true)
	if timer := s.timer.Load(); timer != nil {
		timer.Stop()
	}
}
