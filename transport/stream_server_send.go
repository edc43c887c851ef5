package transport

import (
	"runtime"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	"github.com/semanode/sema/internal/wire"
)

// send sends responses and queue positions until the client has half-closed the stream and every call
// has its response.
func (s *serverStream) send(stream grpc.ServerStream) error {
	stopping := s.stopping
	var message []byte
	var batch, spare []*serverCall
	for {
		select {
		case <-s.wake:
		case <-stopping:
			stopping = nil
			message = wire.AppendDraining(message)
		case <-s.ctx.Done():
			return status.FromContextError(s.ctx.Err()).Err()
		}
		runtime.Gosched() // lets calls that are about to complete join this message
		var last bool
		message, batch, last = s.nextMessage(message, spare[:0])
		for _, call := range batch {
			message = wire.AppendAnswer(message, call.id, &call.Started.Call)
			if len(message) >= wire.FullMessage {
				if err := stream.SendMsg(Encoded(message)); err != nil {
					return err
				}
				message = message[:0]
			}
		}
		if len(message) > 0 {
			if err := stream.SendMsg(Encoded(message)); err != nil {
				return err
			}
			message = message[:0]
		}
		if len(batch) > 0 {
			s.sent(batch)
			clear(batch)
		}
		spare = batch
		if last {
			return nil
		}
	}
}

// nextMessage appends the pending queue positions to message, and returns the calls whose responses are
// ready. last is true if nothing more will be sent.
func (s *serverStream) nextMessage(message []byte, spare []*serverCall) (_ []byte, batch []*serverCall, last bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	left := 0
	for i, call := range s.moved {
		if len(message) >= wire.FullMessage {
			left = copy(s.moved, s.moved[i:])
			signal(s.wake)
			break
		}
		if !call.canceled && s.open[call.id] == call {
			message = wire.AppendPlace(message, call.id, call.position, call.Name)
		}
		call.position = nil
	}
	clear(s.moved[left:])
	s.moved = s.moved[:left]
	batch, s.completed = s.completed, spare
	s.sending = len(batch)
	signal(s.capacity)
	return message, batch, s.halfClosed && len(s.open) == 0 && left == 0
}

// sent releases the capacity of calls whose responses gRPC has accepted.
func (s *serverStream) sent(batch []*serverCall) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sending = 0
	if s.tickets > 0 { // only Get calls that list waiters have any
		for _, call := range batch {
			s.tickets -= call.tickets()
		}
	}
	signal(s.capacity)
}
