package fsm

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/semanode/sema/internal/protoenc"
)

// A log entry consists of a one-byte format version, the CRC-32C of the body (four bytes,
// little-endian) and the body, which is a sema.log.v1.Batch (see proto/sema/log/v1/log.proto). The
// codec is written by hand because the generated decoder skips unknown fields and allocates before it
// validates. TestCodecMatchesSchema checks that the two agree.
const (
	batchVersion    = 1
	batchHeaderSize = 5
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// ErrMalformed is matched by every decoding error in this package.
var ErrMalformed = errors.New("malformed")

func malformed(format string, args ...any) error {
	return fmt.Errorf("%w: %w", ErrMalformed, fmt.Errorf(format, args...))
}

// ErrTooNew is matched by errors for data written by a newer version, with a format version,
// feature level, command kind or field that this build does not support. Such errors also match
// [ErrMalformed].
var ErrTooNew = errors.New("written by a newer version")

// tooNew is an error that matches [ErrTooNew].
type tooNew struct{ what string }

func tooNewf(format string, args ...any) error { return tooNew{fmt.Sprintf(format, args...)} }

func (e tooNew) Error() string { return fmt.Sprintf("%v: %s", ErrTooNew, e.what) }

// Is reports whether target is [ErrTooNew] or [ErrMalformed].
func (e tooNew) Is(target error) bool { return target == ErrTooNew || target == ErrMalformed }

// AppendBatch appends the encoded batch to dst. It rejects any batch that [DecodeBatch] would
// reject, because an undecodable log entry stops every node.
func AppendBatch(dst []byte, b Batch) ([]byte, error) {
	if len(b.Commands) > MaxCommands {
		return nil, fmt.Errorf("fsm: too many commands in a batch: %d (limit %d)", len(b.Commands), MaxCommands)
	}
	if b.Clock < 0 {
		return nil, fmt.Errorf("fsm: batch has negative cluster time %d", b.Clock)
	}
	for i := range b.Commands {
		if err := b.Commands[i].check(); err != nil {
			return nil, fmt.Errorf("fsm: command %d of a batch: %w", i, err)
		}
	}
	start := len(dst)
	dst = append(dst, batchVersion, 0, 0, 0, 0)
	dst = protoenc.Uint(dst, 1, b.Term)
	dst = protoenc.Uint(dst, 2, uint64(b.Clock))
	dst = protoenc.Uint(dst, 3, uint64(b.Wall))
	for i := range b.Commands {
		dst = appendMessage(dst, 4, func(dst []byte) []byte { return appendCommand(dst, &b.Commands[i]) })
	}
	if size := len(dst) - start; size > MaxBatchBytes {
		return nil, fmt.Errorf("fsm: batch too large: %d bytes (limit %d)", size, MaxBatchBytes)
	}
	entry := dst[start:]
	binary.LittleEndian.PutUint32(entry[1:], crc32.Checksum(entry[batchHeaderSize:], castagnoli))
	return dst, nil
}

// DecodeBatch is the inverse of [AppendBatch]. It returns an error that matches [ErrMalformed] for
// anything that AppendBatch could not have produced: another version, a bad checksum, unknown
// fields or kinds, values over the limits, or a non-canonical encoding.
func DecodeBatch(entry []byte) (Batch, error) { return decodeBatch(entry, nil) }

// decodeBatch is like DecodeBatch but reuses buf for the commands.
func decodeBatch(entry []byte, buf []Command) (Batch, error) {
	b := Batch{Commands: buf[:0]}
	if len(entry) < batchHeaderSize || len(entry) > MaxBatchBytes {
		return b, malformed("log entry has invalid size %d", len(entry))
	}
	switch v := entry[0]; {
	case v > batchVersion:
		return b, tooNewf("log entry has format version %d (this build supports %d)", v, batchVersion)
	case v < batchVersion:
		return b, malformed("log entry has format version %d (this build supports %d)", v, batchVersion)
	}
	body := entry[batchHeaderSize:]
	if want, got := binary.LittleEndian.Uint32(entry[1:]), crc32.Checksum(body, castagnoli); want != got {
		return b, malformed("log entry checksum mismatch: stored %08x, computed %08x", want, got)
	}
	f := fieldReader{rest: body}
	for f.next() {
		switch f.num {
		case 1:
			f.uint(&b.Term)
		case 2:
			f.time(&b.Clock)
		case 3:
			f.int(&b.Wall)
		case 4:
			if len(b.Commands) == MaxCommands {
				f.fail("more than %d commands in a log entry", MaxCommands)
				break
			}
			b.Commands = append(b.Commands, Command{})
			f.message(b.Commands[len(b.Commands)-1].decode)
		default:
			f.unknown("batch")
		}
	}
	return b, f.err
}
