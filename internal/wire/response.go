package wire

import (
	"sync"

	"google.golang.org/protobuf/proto"

	"github.com/semanode/sema/internal/wire/semav1"
)

// responses is the memory for one protobuf response of the multiplexed stream. Each method overwrites the whole
// message that it returns, which stays valid until the next method call.
type responses struct {
	acquire semav1.AcquireResponse
	wait    semav1.WaitResponse
	touch   semav1.TouchResponse
	release semav1.ReleaseResponse
	get     semav1.GetResponse
	info    infoMessage
}

var responsePool = sync.Pool{New: func() any { return new(responses) }}

// toWire converts the response of a successful call. It returns nil for an unknown method.
func (r *responses) toWire(c *Call) proto.Message {
	switch c.Method {
	case MethodAcquire:
		r.acquire = semav1.AcquireResponse{Info: r.infoToWire(c)}
		return &r.acquire
	case MethodWait:
		r.wait = semav1.WaitResponse{Info: r.infoToWire(c)}
		return &r.wait
	case MethodTouch:
		r.touch = semav1.TouchResponse{Info: r.infoToWire(c)}
		return &r.touch
	case MethodRelease:
		r.release = semav1.ReleaseResponse{Released: c.Released}
		return &r.release
	case MethodGet:
		r.get = semav1.GetResponse{Info: r.infoToWire(c), Line: lineToWire(c.Tickets)}
		return &r.get
	case MethodSwap:
		return SwapResultToWire(c.Swapped)
	}
	return nil
}

func (r *responses) infoToWire(c *Call) *semav1.Info {
	info := r.info.set(&c.Info)
	omitName(info, c.Name)
	return info
}

// omitName removes the name if it equals the requested one, which the client already has.
func omitName(info *semav1.Info, requested string) {
	if info.Name == requested {
		info.Name = ""
	}
}

// empty returns a response of the method to decode into. Where an empty Info or TTL is the same as an absent one, it
// already has one.
func (r *responses) empty(method Method) proto.Message {
	info := &r.info.info
	*info = semav1.Info{Timeout: setDuration(&r.info.timeout, 0)}
	switch method {
	case MethodAcquire:
		r.acquire = semav1.AcquireResponse{Info: info}
		return &r.acquire
	case MethodWait:
		r.wait = semav1.WaitResponse{} // a response without an Info is a queue position
		return &r.wait
	case MethodTouch:
		r.touch = semav1.TouchResponse{Info: info}
		return &r.touch
	case MethodRelease:
		r.release = semav1.ReleaseResponse{}
		return &r.release
	case MethodGet:
		r.get = semav1.GetResponse{Info: info}
		return &r.get
	}
	return new(semav1.SwapResponse)
}

// fromWire converts the response of a [Method]. It keeps nothing of response that can change, so that may be reused.
func (m *AnswerMessage) fromWire(response proto.Message) {
	switch r := response.(type) {
	case *semav1.AcquireResponse:
		m.Info = InfoFromWire(r.GetInfo())
	case *semav1.WaitResponse:
		if m.Queued = r.GetInfo() == nil; m.Queued {
			place := placeFromWire(r)
			m.Place = &place
		} else {
			m.Info = InfoFromWire(r.GetInfo())
		}
	case *semav1.TouchResponse:
		m.Info = InfoFromWire(r.GetInfo())
	case *semav1.ReleaseResponse:
		m.Released = r.GetReleased()
	case *semav1.GetResponse:
		m.Info = InfoFromWire(r.GetInfo())
		m.Tickets = LineFromWire(r.GetLine())
	case *semav1.SwapResponse:
		m.Swapped = SwapResultFromWire(r)
	}
}
