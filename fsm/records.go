package fsm

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"

	"google.golang.org/protobuf/encoding/protowire"
)

// recordReader reads the records of a snapshot, and tracks the length and checksum of the bytes read.
type recordReader struct {
	from   *bufio.Reader
	buf    bytes.Buffer
	length uint64
	sum    uint32
}

func (r *recordReader) header() error {
	var b [len(snapshotMagic) + 4]byte
	if _, err := io.ReadFull(r.from, b[:]); err != nil {
		return truncated(err)
	}
	r.count(b[:])
	if string(b[:len(snapshotMagic)]) != snapshotMagic {
		return malformed("missing %q header", snapshotMagic)
	}
	switch v := binary.BigEndian.Uint32(b[len(snapshotMagic):]); {
	case v > snapshotVersion:
		return tooNewf("format version %d (this build supports %d)", v, snapshotVersion)
	case v < snapshotVersion:
		return malformed("format version %d (this build supports %d)", v, snapshotVersion)
	}
	return nil
}

// record returns the next record. body is valid until the next call.
func (r *recordReader) record() (num protowire.Number, body []byte, err error) {
	tag, err := r.varint()
	if err != nil {
		return 0, nil, err
	}
	num, typ := protowire.DecodeTag(tag)
	if typ != protowire.BytesType {
		return 0, nil, malformed("snapshot record has invalid tag %d", tag)
	}
	size, err := r.varint()
	if err != nil {
		return 0, nil, err
	}
	if size > maxRecordBytes {
		return 0, nil, malformed("snapshot record too large: %d bytes (limit %d)", size, maxRecordBytes)
	}
	r.buf.Reset()
	if _, err := io.CopyN(&r.buf, r.from, int64(size)); err != nil {
		return 0, nil, truncated(err)
	}
	r.count(r.buf.Bytes())
	return num, r.buf.Bytes(), nil
}

// varint reads a tag or a length, one byte at a time.
func (r *recordReader) varint() (uint64, error) {
	var raw [binary.MaxVarintLen64]byte
	for i := range raw {
		b, err := r.from.ReadByte()
		if err != nil {
			return 0, truncated(err)
		}
		raw[i] = b
		if b < 0x80 {
			r.count(raw[:i+1])
			v, n := protowire.ConsumeVarint(raw[:i+1])
			if n != protowire.SizeVarint(v) {
				return 0, malformed("tag or length is not a canonical varint")
			}
			return v, nil
		}
	}
	return 0, malformed("varint is longer than %d bytes", len(raw))
}

func (r *recordReader) count(b []byte) {
	r.length += uint64(len(b))
	r.sum = crc32.Update(r.sum, castagnoli, b)
}

// truncated converts an unexpected end of the snapshot to errMalformed. It returns other read errors
// unchanged.
func truncated(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return malformed("unexpected end of data")
	}
	return err
}

// recordWriter writes records, and tracks the length and checksum of the bytes written. It stops
// writing at the first error.
type recordWriter struct {
	to     *bufio.Writer
	buf    []byte
	length uint64
	sum    uint32
	err    error
}

func (w *recordWriter) record(num protowire.Number, body func([]byte) []byte) {
	w.buf = appendMessage(w.buf, num, body)
	w.flush()
}

// add is like record but buffers the output until it reaches bufferBytes or flush is called.
func (w *recordWriter) add(num protowire.Number, body func([]byte) []byte) {
	if w.buf = appendMessage(w.buf, num, body); len(w.buf) >= bufferBytes {
		w.flush()
	}
}

func (w *recordWriter) flush() {
	w.raw(w.buf)
	w.buf = w.buf[:0]
}

func (w *recordWriter) raw(b []byte) {
	if w.err != nil {
		return
	}
	_, w.err = w.to.Write(b)
	w.length += uint64(len(b))
	w.sum = crc32.Update(w.sum, castagnoli, b)
}
