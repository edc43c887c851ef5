package transport

import (
	"runtime"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	"github.com/semanode/sema/internal/wire"
)

// send sends answers and places in line, until the client has half-closed the stream and has all
// its answers.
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
		runtime.Gosched() // goroutines that are about to answer do so now, and share the message
		var over bool
		message, batch, over = s.nextMessage(message, spare[:0])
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
		if over {
			return nil
		}
	}
}

// nextMessage appends the places in line to the message, and returns the calls whose answers are to
// be sent. over is true if nothing can follow.
func (s *serverStream) nextMessage(message []byte, spare []*serverCall) (_ []byte, batch []*serverCall, over bool) {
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
			message = wire.AppendPlace(message, call.id, call.place, call.Name)
		}
		call.place = nil
	}
	clear(s.moved[left:])
	s.moved = s.moved[:left]
	batch, s.answered = s.answered, spare
	s.sending = len(batch)
	signal(s.room)
	return message, batch, s.halfClosed && len(s.open) == 0 && left == 0
}

// sent notes that gRPC has taken the answers of these calls.
func (s *serverStream) sent(batch []*serverCall) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sending = 0
	if s.tickets > 0 { // only calls for a line have any
		for _, call := range batch {
			s.tickets -= call.tickets()
		}
	}
	signal(s.room)
}
