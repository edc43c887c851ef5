package wire

import (
	"context"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/wire/semav1"
)

// listInfosField is the number of the field infos of sema.v1.ListResponse.
const listInfosField = 1

// List calls the method List and converts its response. Interceptors and stats handlers see the response without its infos.
func List(client semav1.SemaClient, ctx context.Context, m *semav1.ListRequest, opts ...grpc.CallOption) (*sema.ListResult, error) {
	var decoder listCodec
	resp, err := client.List(ctx, m, append(slices.Clip(opts), grpc.ForceCodecV2(&decoder))...)
	if err != nil {
		return nil, err
	}
	page := ListResultFromWire(resp)
	if decoder.infos != nil { // an in-process node uses no codec
		page.Infos = decoder.infos
	}
	return &page, nil
}

// listCodec is the codec of one List call. The generated code would allocate five messages for each lock of a page, so
// listCodec has it decode one Info at a time into the same memory, and converts each at once.
type listCodec struct {
	codec
	infos []sema.Info
}

// Unmarshal decodes the infos of a sema.v1.ListResponse into c, and its other fields into v.
func (c *listCodec) Unmarshal(data mem.BufferSlice, v any) error {
	contiguous := data.MaterializeToBuffer(receiveBuffers)
	defer contiguous.Free()
	encoded := contiguous.ReadOnlyData()
	c.infos = make([]sema.Info, 0, countInfos(encoded))
	var reused infoMessage
	var others []byte
	f := fields{rest: encoded}
	for start := f.rest; f.next(); start = f.rest {
		if !f.is(listInfosField, bytesType) {
			others = append(others, start[:len(start)-len(f.rest)]...)
			continue
		}
		f.err = reused.read(f.data)
		c.infos = append(c.infos, InfoFromWire(&reused.info))
	}
	if f.err != nil {
		return f.err
	}
	return proto.Unmarshal(others, v.(*semav1.ListResponse))
}

func countInfos(response []byte) (n int) {
	for f := (fields{rest: response}); f.next(); {
		if f.is(listInfosField, bytesType) {
			n++
		}
	}
	return n
}

// read overwrites the whole message with an encoded sema.v1.Info.
func (m *infoMessage) read(data []byte) error {
	*m = infoMessage{}
	m.info = semav1.Info{Timeout: &m.timeout, ExpiresAt: &m.expiresAt, CreatedAt: &m.createdAt, UpdatedAt: &m.updatedAt}
	if err := merge.Unmarshal(data, &m.info); err != nil {
		return err
	}
	if isEmpty(&m.expiresAt) || isEmpty(&m.createdAt) || isEmpty(&m.updatedAt) {
		return proto.Unmarshal(data, &m.info) // distinguishes an absent time from the start of 1970
	}
	return nil
}

func isEmpty(t *timestamppb.Timestamp) bool { return t.GetSeconds() == 0 && t.GetNanos() == 0 }
