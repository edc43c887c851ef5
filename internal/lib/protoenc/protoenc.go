// Package protoenc appends protobuf fields to a byte slice. The hand-written encoders of the Raft
// log, snapshots and the envelopes of the multiplexed stream use it.
//
// The output is canonical: varints have their minimum length, and Uint, Bool and String omit zero
// values, as proto3 does. The log's decoder rejects any other encoding.
package protoenc

import "google.golang.org/protobuf/encoding/protowire"

// Uint appends a varint field, unless v is zero.
func Uint(b []byte, num protowire.Number, v uint64) []byte {
	if v == 0 {
		return b
	}
	return appendVarint(appendTag(b, num, protowire.VarintType), v)
}

// Bool appends a boolean field, unless v is false.
func Bool(b []byte, num protowire.Number, v bool) []byte {
	if !v {
		return b
	}
	return Uint(b, num, 1)
}

// String appends a string field, unless s is empty.
func String(b []byte, num protowire.Number, s string) []byte {
	if s == "" {
		return b
	}
	return append(appendVarint(appendTag(b, num, protowire.BytesType), uint64(len(s))), s...)
}

// Bytes appends a length-delimited field, even if data is empty.
func Bytes(b []byte, num protowire.Number, data []byte) []byte {
	return append(appendVarint(appendTag(b, num, protowire.BytesType), uint64(len(data))), data...)
}

// Begin starts an embedded message and reserves one byte for its length. The caller appends the
// message's fields and then passes start to [End].
func Begin(b []byte, num protowire.Number) (_ []byte, start int) {
	b = append(appendTag(b, num, protowire.BytesType), 0)
	return b, len(b)
}

// End writes the length of the message that [Begin] started. If the length needs more than one
// byte, End moves the message to make space.
func End(b []byte, start int) []byte {
	n := len(b) - start
	if n < 0x80 {
		b[start-1] = byte(n)
		return b
	}
	extra := protowire.SizeVarint(uint64(n)) - 1
	b = append(b, make([]byte, extra)...)
	copy(b[start+extra:], b[start:start+n])
	protowire.AppendVarint(b[:start-1], uint64(n))
	return b
}

// appendTag is protowire.AppendTag with a fast path for one-byte tags, which all of Sema's fields have.
func appendTag(b []byte, num protowire.Number, typ protowire.Type) []byte {
	if num < 0x80>>3 {
		return append(b, byte(num)<<3|byte(typ))
	}
	return protowire.AppendTag(b, num, typ)
}

// appendVarint is protowire.AppendVarint with a fast path for one-byte values.
func appendVarint(b []byte, v uint64) []byte {
	if v < 0x80 {
		return append(b, byte(v))
	}
	return protowire.AppendVarint(b, v)
}
