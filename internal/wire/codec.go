package wire

import (
	"fmt"

	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"
)

// ReadBufferBytes is the size of gRPC's read buffer at both ends of a client connection. gRPC keeps
// the buffer while the connection is idle, and its default of 32 KiB would be most of the
// connection's heap memory. The remainder of a larger frame bypasses the buffer.
const ReadBufferBytes = 4 << 10

// codec extends gRPC's protobuf codec to the messages that this package encodes and decodes by hand.
type codec struct{ encoding.CodecV2 }

// Codec is the codec of all Sema connections.
var Codec encoding.CodecV2 = codec{encoding.GetCodecV2(proto.Name)}

// Encoded is an Exchange message that is already encoded. Its buffer may be reused after SendMsg
// returns.
type Encoded []byte

// Undecoded receives an Exchange message without decoding it. It shares no memory with gRPC.
type Undecoded []byte

// selfEncoder is a message that provides its own buffers, such as CountedAnswer in package clientport.
type selfEncoder interface {
	Marshal() (mem.BufferSlice, error)
}

func (c codec) Marshal(v any) (mem.BufferSlice, error) {
	switch m := v.(type) {
	case Encoded:
		return mem.BufferSlice{mem.Copy(m, mem.DefaultBufferPool())}, nil
	case EncodedChange:
		return mem.BufferSlice{mem.SliceBuffer(m)}, nil // immutable, so it needs no copy
	case selfEncoder:
		return m.Marshal()
	}
	return c.CodecV2.Marshal(v)
}

func (c codec) Unmarshal(data mem.BufferSlice, v any) error {
	if m, ok := v.(*Undecoded); ok {
		if n := data.Len(); n > MaxMessageBytes {
			return fmt.Errorf("message of %d bytes exceeds the limit of %d", n, MaxMessageBytes)
		} else if cap(*m) < n {
			*m = make(Undecoded, n)
		} else {
			*m = (*m)[:n]
		}
		data.CopyTo(*m)
		return nil
	}
	return c.CodecV2.Unmarshal(data, v)
}

// MaxMessageBytes is the maximum size of a message: 1 MiB.
const MaxMessageBytes = 1 << 20

// SmallRequest is the size in bytes up to which a request does not count toward the limits of its connection.
const SmallRequest = 4 << 10

// FullMessage is the size at which a message is sent. It can be exceeded by one queue position
// (55 kB) and one response (360 kB with a thousand tickets), which still fits in MaxMessageBytes.
const FullMessage = MaxMessageBytes / 2
