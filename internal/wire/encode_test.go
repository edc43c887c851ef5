package wire

import (
	"bytes"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/semanode/sema"
)

// The hand-written decoder agrees with protowire for all combinations of the first two bytes.
func TestConsumeMatchesProtowire(t *testing.T) {
	rest := append(bytes.Repeat([]byte{0x80}, 130), 1)
	for first := range 0x100 {
		for second := range 0x100 {
			whole := append([]byte{byte(first), byte(second)}, rest...)
			for _, n := range []int{0, 1, 2, 3, 12, 129, len(whole)} {
				b := whole[:n]
				num, typ, n1 := consumeTag(b)
				num2, typ2, n2 := protowire.ConsumeTag(b)
				wrongTag := n1 > 0 && (num != num2 || typ != typ2)
				if wrongTag || n1 != n2 {
					t.Fatalf("%x: tag %v %v %v, want %v %v %v", b, num, typ, n1, num2, typ2, n2)
				}
				v, n1 := consumeVarint(b)
				if v2, n2 := protowire.ConsumeVarint(b); v != v2 || n1 != n2 {
					t.Fatalf("%x: varint %v %v, want %v %v", b, v, n1, v2, n2)
				}
				data, n1 := consumeBytes(b)
				if data2, n2 := protowire.ConsumeBytes(b); !bytes.Equal(data, data2) || n1 != n2 {
					t.Fatalf("%x: bytes %x %v, want %x %v", b, data, n1, data2, n2)
				}
			}
		}
	}
}

// BenchmarkWire measures encoding and decoding of an acquire of a busy lock.
func BenchmarkWire(b *testing.B) {
	now := time.Unix(1_700_000_000, 123_456_789)
	c := Call{Method: MethodAcquire, Name: "jobs/nightly", Owner: "host-12345", Timeout: 30 * time.Second,
		Attempt: sema.Attempt{Client: sema.ClientID{1}, Seq: 123_456, LowestOpen: 123_450}}
	c.Info = sema.Info{Status: sema.OwnedBySomeoneElse, Name: c.Name, Owner: "host-2", Timeout: c.Timeout, Token: 77_777, ExpiresAt: now, CreatedAt: now, UpdatedAt: now}
	call := AppendCall(nil, 99_999, &c, time.Second)
	answer := AppendAnswer(nil, 99_999, &c)
	var buf []byte
	b.Run("write call", func(b *testing.B) {
		for b.Loop() {
			buf = AppendCall(buf[:0], 99_999, &c, time.Second)
		}
	})
	b.Run("read call", func(b *testing.B) {
		for b.Loop() {
			if err := ReadCalls(call, func(*CallMessage) {}); err != nil {
				b.Fatal(err)
			}
		}
	})
	b.Run("write answer", func(b *testing.B) {
		for b.Loop() {
			buf = AppendAnswer(buf[:0], 99_999, &c)
		}
	})
	var answers []AnswerMessage
	b.Run("read answer", func(b *testing.B) {
		for b.Loop() {
			var err error
			if answers, _, err = ReadAnswers(answers[:0], answer); err != nil {
				b.Fatal(err)
			}
		}
	})
}
