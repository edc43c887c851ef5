package wire

import "google.golang.org/protobuf/encoding/protowire"

const (
	bytesType  = protowire.BytesType
	varintType = protowire.VarintType
)

// fields iterates over the fields of an encoded message, without decoding its embedded messages. As protobuf
// requires, its users skip unknown fields and let the last of repeated values win.
type fields struct {
	rest []byte
	err  error // ends the iteration

	num  protowire.Number
	typ  protowire.Type
	bits uint64 // the value of a varint field
	data []byte // the value of a bytes field; shares memory with the input
}

func (f *fields) next() bool {
	if f.err != nil || len(f.rest) == 0 {
		return false
	}
	var n int
	f.num, f.typ, n = protowire.ConsumeTag(f.rest)
	if !f.advance(n) {
		return false
	}
	switch f.typ {
	case varintType:
		f.bits, n = protowire.ConsumeVarint(f.rest)
	case bytesType:
		f.data, n = protowire.ConsumeBytes(f.rest)
	default:
		n = protowire.ConsumeFieldValue(f.num, f.typ, f.rest)
	}
	return f.advance(n)
}

// advance skips the n bytes that a function of protowire has consumed. If n is an error code, it returns false.
func (f *fields) advance(n int) bool {
	if n < 0 {
		f.err = protowire.ParseError(n)
		return false
	}
	f.rest = f.rest[n:]
	return true
}

func (f *fields) is(num protowire.Number, typ protowire.Type) bool {
	return f.num == num && f.typ == typ
}

// method returns the method whose request or response is in the current field of an envelope, or 0.
func (f *fields) method() Method {
	if f.typ != bytesType {
		return 0
	}
	return methodOfField(f.num)
}
