package fuzz

import (
	"bytes"
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
)

// mutator derives inputs from seeds. Each seed holds the arguments of one call of a fuzz function.
type mutator struct {
	*rand.Rand
	seeds [][]any
}

// Values at which decoders tend to have bugs.
var (
	edgeNumbers = []uint64{0, 1, 0x7f, 0x80, 0xff, math.MaxInt32, math.MaxUint32, math.MaxInt64, 1 << 63, math.MaxUint64}
	edgeBytes   = []string{"\x00", "\x01", "\x7f", "\x80", "\xff", "\x00\x00\x00\x00", "\xff\xff\xff\xff", "\xff\xff\xff\xff\x07",
		"\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01", "0", "-1", "18446744073709551616", " ", "\n", "\r\n", `"`, `\`, ",", "\u2028"}
)

// next returns a random seed with one to four changes. Most inputs have few, so that they pass the first checks of a
// decoder.
func (m mutator) next() []any {
	args := slices.Clone(pick(m, m.seeds))
	for range 1 + m.IntN(1+m.IntN(4)) {
		i := m.IntN(len(args))
		args[i] = m.mutate(args[i], pick(m, m.seeds)[i])
	}
	return args
}

func pick[T any](m mutator, from []T) T { return from[m.IntN(len(from))] }

// mutate returns a changed copy of value. It may take parts from other, which has the same type.
func (m mutator) mutate(value, other any) any {
	switch value := value.(type) {
	case []byte:
		return m.mutateMessage(bytes.Clone(value), other.([]byte))
	case string:
		return string(m.mutateBytes([]byte(value), []byte(other.(string))))
	case bool:
		return !value
	}
	v := reflect.ValueOf(value)
	if !v.CanInt() && !v.CanUint() {
		panic(fmt.Sprintf("fuzz: cannot mutate a %T", value))
	}
	n := m.mutateNumber(v.Convert(reflect.TypeFor[uint64]()).Uint())
	return reflect.ValueOf(n).Convert(v.Type()).Interface()
}

func (m mutator) mutateNumber(n uint64) uint64 {
	return pick(m, []uint64{n + 1, n - 1, m.Uint64N(256), m.Uint64(), pick(m, edgeNumbers)})
}

// mutateMessage is like mutateBytes. If b is a protobuf message, it usually changes one field at any depth and corrects
// the enclosing lengths, which random changes would almost never do.
func (m mutator) mutateMessage(b, other []byte) []byte {
	fields := splitFields(b)
	if len(fields) == 0 || m.IntN(8) == 0 {
		return m.mutateBytes(b, other)
	}
	i := m.IntN(len(fields))
	_, typ, n := protowire.ConsumeTag(fields[i])
	tag := slices.Clip(fields[i][:n])
	value := fields[i][n:]
	switch choice := m.IntN(12); {
	case choice == 0:
		fields[i] = nil
	case choice == 1:
		fields = slices.Insert(fields, i, pick(m, fields))
	case typ == protowire.VarintType:
		number, _ := protowire.ConsumeVarint(value)
		fields[i] = protowire.AppendVarint(tag, m.mutateNumber(number))
	case typ == protowire.BytesType:
		inner, _ := protowire.ConsumeBytes(value)
		fields[i] = protowire.AppendBytes(tag, m.mutateMessage(slices.Clip(inner), other))
	default:
		value[m.IntN(len(value))]++
	}
	return slices.Concat(fields...)
}

// splitFields returns the encoded fields of a protobuf message, or nil if b is not one.
func splitFields(b []byte) (fields [][]byte) {
	for len(b) > 0 {
		_, _, n := protowire.ConsumeField(b)
		if n < 0 {
			return nil
		}
		fields = append(fields, b[:n])
		b = b[n:]
	}
	return fields
}

// mutateBytes changes b in place if it can. Half of the changes keep the length, and so any length prefixes valid.
func (m mutator) mutateBytes(b, other []byte) []byte {
	if len(b) == 0 {
		return []byte(pick(m, edgeBytes))
	}
	from, to := m.span(b)
	i, j := m.span(other)
	switch m.IntN(10) {
	case 0:
		b[from] ^= 1 << m.IntN(8)
	case 1:
		b[from] = byte(m.Uint32())
	case 2:
		b[from] += byte(m.IntN(9) - 4)
	case 3:
		copy(b[from:], pick(m, edgeBytes))
	case 4:
		copy(b[from:], other[i:j])
	case 5:
		return slices.Insert(b, from, []byte(pick(m, edgeBytes))...)
	case 6:
		return slices.Insert(b, from, other[i:j]...)
	case 7:
		return slices.Insert(b, to, bytes.Repeat(b[from:to], 1+m.IntN(8))...)
	case 8:
		return slices.Delete(b, from, to)
	case 9:
		return b[:from]
	}
	return b
}

// span returns a random range of b, which is usually short. It is empty only if b is.
func (m mutator) span(b []byte) (from, to int) {
	if len(b) == 0 {
		return 0, 0
	}
	from = m.IntN(len(b))
	return from, min(len(b), from+1+m.IntN(1<<m.IntN(8)))
}
