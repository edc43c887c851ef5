package httpproxy

import (
	"encoding/binary"
	"fmt"
	"io"
	"net/http"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/semanode/sema/internal/wire/semav1"
)

const (
	// prefixSize is the size of what precedes each message: a flag for compression, which nodes never set, and the length.
	prefixSize     = 5
	maxMessageSize = 4 << 20
)

// substituteMessages applies to each message of a gRPC response the substitution that is current when it arrives.
func (p *Proxy) substituteMessages(resp *http.Response) {
	moveStatusToTrailers(resp)
	body := resp.Body
	resp.Body = &pieceReader{Closer: body, next: func() ([]byte, error) {
		data, err := readMessage(body)
		if err != nil {
			return nil, err
		}
		data, err = p.substitution.Load().applyToMessage(resp.Request.URL.Path, data)
		prefix := binary.BigEndian.AppendUint32([]byte{0}, uint32(len(data)))
		return append(prefix, data...), err
	}}
}

// moveStatusToTrailers converts a response that consists only of trailers. The proxy would forward them as headers.
func moveStatusToTrailers(resp *http.Response) {
	if resp.Header.Get("Grpc-Status") == "" {
		return
	}
	resp.Trailer = http.Header{}
	for key, values := range resp.Header {
		if strings.HasPrefix(key, "Grpc-") {
			resp.Trailer[key] = values
			delete(resp.Header, key)
		}
	}
}

func readMessage(r io.Reader) ([]byte, error) {
	var prefix [prefixSize]byte
	if _, err := io.ReadFull(r, prefix[:]); err != nil {
		return nil, err
	}
	size := binary.BigEndian.Uint32(prefix[1:])
	if size > maxMessageSize {
		return nil, fmt.Errorf("a gRPC message of %d bytes exceeds the limit of %d", size, maxMessageSize)
	}
	data := make([]byte, size)
	_, err := io.ReadFull(r, data)
	return data, err
}

func (s *Substitution) applyToMessage(method string, data []byte) ([]byte, error) {
	if s == nil {
		return data, nil
	}
	switch method {
	case semav1.Sema_Acquire_FullMethodName:
		return edit(data, new(semav1.AcquireResponse), func(m *semav1.AcquireResponse) { s.applyToInfo(m.GetInfo()) })
	case semav1.Sema_Wait_FullMethodName:
		return edit(data, new(semav1.WaitResponse), func(m *semav1.WaitResponse) { s.applyToInfo(m.GetInfo()) })
	case semav1.Sema_Touch_FullMethodName:
		return edit(data, new(semav1.TouchResponse), func(m *semav1.TouchResponse) { s.applyToInfo(m.GetInfo()) })
	case semav1.Sema_TouchAll_FullMethodName:
		return edit(data, new(semav1.TouchAllResponse), s.applyToOutcomes)
	case semav1.Sema_Exchange_FullMethodName:
		return edit(data, new(semav1.ExchangeResponse), s.applyToAnswers)
	}
	return data, nil
}

// edit decodes data into message, changes the message and encodes it again.
func edit[M proto.Message](data []byte, message M, change func(M)) ([]byte, error) {
	if err := proto.Unmarshal(data, message); err != nil {
		return nil, err
	}
	change(message)
	return proto.Marshal(message)
}

func (s *Substitution) applyToAnswers(m *semav1.ExchangeResponse) {
	for _, answer := range m.GetAnswers() {
		s.applyToInfo(answer.GetAcquire().GetInfo())
		s.applyToInfo(answer.GetWait().GetInfo())
		s.applyToInfo(answer.GetTouch().GetInfo())
	}
}

func (s *Substitution) applyToInfo(info *semav1.Info) {
	if info == nil || !s.replaces(info.GetOwner(), GRPC) {
		return
	}
	omitsName := info.GetName() == ""
	proto.Reset(info)
	proto.Merge(info, s.info)
	if omitsName { // the stream omits the name of the request, so it would omit that of the other request too
		info.Name = ""
	}
}

// applyToOutcomes counts all outcomes together, because they name no owner.
func (s *Substitution) applyToOutcomes(m *semav1.TouchAllResponse) {
	for i := range m.GetOutcomes() {
		if s.replaces("", TouchAll) {
			m.Outcomes[i] = &semav1.TouchOutcome{ExpiresAt: s.info.GetExpiresAt(), CreatedAt: s.info.GetCreatedAt()}
		}
	}
}
