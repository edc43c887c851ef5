package resp

import (
	"math"
	"strconv"
)

// Protocol is a protocol version, as in the HELLO command. The zero value means RESP2.
type Protocol int

// The supported protocol versions.
const (
	RESP2 Protocol = 2
	RESP3 Protocol = 3
)

// Append appends the encoding of v to dst. Line breaks in simple strings and errors become spaces, so that text from
// a client cannot forge a second reply.
func Append(dst []byte, v Value, p Protocol) []byte {
	switch v.Kind {
	case KindSimple:
		return appendLine(dst, '+', v.Str)
	case KindError:
		return appendLine(dst, '-', v.Str)
	case KindInt:
		return appendNumber(dst, ':', v.Int)
	case KindBulk:
		return appendBulk(dst, '$', "", v.Str)
	case KindArray, KindMap, KindSet:
		return appendAggregate(dst, v, p)
	case KindBool:
		if p != RESP3 {
			return appendNumber(dst, ':', v.Int)
		}
		if v.Int != 0 {
			return append(dst, "#t\r\n"...)
		}
		return append(dst, "#f\r\n"...)
	case KindDouble:
		if p != RESP3 {
			return appendBulk(dst, '$', "", FormatFloat(v.Float(), 17))
		}
		return appendLine(dst, ',', FormatFloat(v.Float(), 17))
	case KindVerbatim:
		if p != RESP3 {
			return appendBulk(dst, '$', "", v.Str)
		}
		return appendBulk(dst, '=', "txt:", v.Str)
	case KindNullArray:
		if p != RESP3 {
			return append(dst, "*-1\r\n"...)
		}
	}
	if p != RESP3 {
		return append(dst, "$-1\r\n"...)
	}
	return append(dst, "_\r\n"...)
}

// FormatFloat formats f like C's %g with the given precision.
func FormatFloat(f float64, precision int) string {
	switch {
	case math.IsNaN(f):
		return "nan"
	case math.IsInf(f, 1):
		return "inf"
	case math.IsInf(f, -1):
		return "-inf"
	}
	return strconv.FormatFloat(f, 'g', precision, 64)
}

func appendAggregate(dst []byte, v Value, p Protocol) []byte {
	prefix := byte('*')
	n := len(v.Elems)
	if p == RESP3 && v.Kind == KindMap {
		prefix = '%'
		n = n / 2
	} else if p == RESP3 && v.Kind == KindSet {
		prefix = '~'
	}
	dst = appendNumber(dst, prefix, int64(n))
	for _, elem := range v.Elems {
		dst = Append(dst, elem, p)
	}
	return dst
}

func appendNumber(dst []byte, prefix byte, n int64) []byte {
	return append(strconv.AppendInt(append(dst, prefix), n, 10), '\r', '\n')
}

func appendBulk(dst []byte, prefix byte, format, s string) []byte {
	dst = appendNumber(dst, prefix, int64(len(format)+len(s)))
	return append(append(append(dst, format...), s...), '\r', '\n')
}

func appendLine(dst []byte, prefix byte, s string) []byte {
	dst = append(dst, prefix)
	for _, c := range []byte(s) {
		if c == '\r' || c == '\n' {
			c = ' '
		}
		dst = append(dst, c)
	}
	return append(dst, '\r', '\n')
}
