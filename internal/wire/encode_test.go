package wire

import (
	"testing"
	"time"

	"github.com/semanode/sema"
)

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
