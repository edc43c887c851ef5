// Package resp implements the server side of the Redis protocol: it reads commands and writes RESP2 and RESP3 replies.
package resp

import (
	"fmt"
	"math"
)

// Kind is the type of a reply.
type Kind uint8

// The kinds of reply. RESP2 lacks those from KindMap to KindVerbatim, so [Append] substitutes the same types as Redis does.
const (
	KindNull      Kind = iota
	KindSimple         // Str
	KindError          // Str, which starts with a code such as ERR
	KindInt            // Int
	KindBulk           // Str
	KindArray          // Elems
	KindMap            // Elems, alternating keys and values
	KindSet            // Elems
	KindBool           // Int, 0 or 1
	KindDouble         // Float()
	KindVerbatim       // Str, as plain text
	KindNullArray      // the null of RESP2 where an array is expected
)

// Value is a reply. The zero Value is the null reply.
type Value struct {
	Kind  Kind
	Int   int64
	Str   string
	Elems []Value
}

// Null returns the null reply.
func Null() Value { return Value{} }

// NullArray returns the reply to a transaction whose watched keys have changed.
func NullArray() Value { return Value{Kind: KindNullArray} }

// OK returns the simple string OK.
func OK() Value { return Simple("OK") }

// Simple returns a simple string (a status reply).
func Simple(s string) Value { return Value{Kind: KindSimple, Str: s} }

// Error returns an error reply. The message must start with a code such as ERR.
func Error(message string) Value { return Value{Kind: KindError, Str: message} }

// Errorf is like [Error] with a formatted message.
func Errorf(format string, args ...any) Value { return Error(fmt.Sprintf(format, args...)) }

// Int returns an integer.
func Int(n int64) Value { return Value{Kind: KindInt, Int: n} }

// Bulk returns a binary-safe string.
func Bulk(s string) Value { return Value{Kind: KindBulk, Str: s} }

// Array returns an array.
func Array(elems ...Value) Value { return Value{Kind: KindArray, Elems: elems} }

// Map returns a map of alternating keys and values.
func Map(pairs ...Value) Value { return Value{Kind: KindMap, Elems: pairs} }

// Set returns a set.
func Set(elems ...Value) Value { return Value{Kind: KindSet, Elems: elems} }

// Bool returns a boolean.
func Bool(b bool) Value {
	if b {
		return Value{Kind: KindBool, Int: 1}
	}
	return Value{Kind: KindBool}
}

// Double returns a floating-point number.
func Double(f float64) Value { return Value{Kind: KindDouble, Int: int64(math.Float64bits(f))} }

// Verbatim returns plain text for display, such as the reply to INFO.
func Verbatim(s string) Value { return Value{Kind: KindVerbatim, Str: s} }

// Float returns the number in a value of KindDouble.
func (v Value) Float() float64 { return math.Float64frombits(uint64(v.Int)) }

// IsError reports whether v is an error reply.
func (v Value) IsError() bool { return v.Kind == KindError }

// Size estimates the memory of v.
func (v Value) Size() int {
	size := 64 + len(v.Str)
	for _, elem := range v.Elems {
		size += elem.Size()
	}
	return size
}

// String returns the RESP3 encoding of v.
func (v Value) String() string { return string(Append(nil, v, RESP3)) }
