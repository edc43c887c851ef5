package backup

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"io"
)

// ErrDamaged is matched by errors for a file that is not a usable backup: it is another kind of
// file, truncated, modified, or of an unsupported version.
var ErrDamaged = errors.New("invalid backup")

func damaged(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrDamaged, fmt.Sprintf(format, args...))
}

// Summary describes a backup that was read completely.
type Summary struct {
	Header Header
	Size   int64    // file size in bytes
	SHA256 [32]byte // hash of the file except its last 32 bytes, which store this hash
}

// Read reads and verifies a whole backup. If state is not nil, Read calls it with the embedded
// snapshot, which state need not read to the end. The checksum is at the end of the file, so state
// receives unverified data: discard its result if Read returns an error. Read allocates memory in
// proportion to the bytes it has read, never to a length declared in the file.
//
// An error that matches [ErrDamaged] means that the file is invalid. Other errors come from the
// reader or from state.
func Read(from io.Reader, state func(io.Reader) error) (Summary, error) {
	r := &reader{from: bufio.NewReaderSize(from, frameBytes), sum: sha256.New()}
	header, err := r.header()
	if err != nil {
		return Summary{}, err
	}
	s := Summary{Header: header}
	if state != nil {
		if err := state(r); err != nil {
			if !errors.Is(err, r.err) { // state may not have wrapped the cause
				err = errors.Join(err, r.err)
			}
			return Summary{}, err
		}
	}
	if _, err := io.Copy(io.Discard, r); err != nil {
		return Summary{}, err
	}
	sum := r.sum.Sum(nil)
	if err := r.readFull(s.SHA256[:]); err != nil {
		return Summary{}, err
	}
	if !bytes.Equal(sum, s.SHA256[:]) {
		return Summary{}, damaged("checksum mismatch: the file was modified or corrupted after it was written")
	}
	if _, err := r.from.ReadByte(); !errors.Is(err, io.EOF) {
		if err != nil {
			return Summary{}, err
		}
		return Summary{}, damaged("unexpected data after the checksum")
	}
	s.Size = r.size
	return s, nil
}

// reader reads the snapshot out of its frames.
type reader struct {
	from      *bufio.Reader
	sum       hash.Hash
	size      int64
	frameLeft uint32 // unread bytes in the current frame
	ended     bool   // the last frame was read
	err       error  // what Read returned, if not io.EOF
}

func (r *reader) header() (Header, error) {
	var start [len(magic) + 8]byte
	if _, err := io.ReadFull(r.from, start[:len(magic)]); err != nil || string(start[:len(magic)]) != magic {
		if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
			return Header{}, err
		}
		return Header{}, damaged("the file does not start with %q: it is empty or not a Sema backup", magic)
	}
	r.count(start[:len(magic)])
	if err := r.readFull(start[len(magic):]); err != nil {
		return Header{}, err
	}
	if v := binary.BigEndian.Uint32(start[len(magic):]); v != version {
		return Header{}, damaged("unsupported format version %d (this build supports %d): use the semanode version that wrote it",
			v, version)
	}
	length := binary.BigEndian.Uint32(start[len(magic)+4:])
	if length > maxHeaderBytes {
		return Header{}, damaged("header too large: %d bytes (limit %d)", length, maxHeaderBytes)
	}
	var body bytes.Buffer
	if _, err := io.CopyN(&body, r.from, int64(length)); err != nil {
		return Header{}, checkTruncated(err)
	}
	r.count(body.Bytes())
	h, err := decodeHeader(body.Bytes())
	if err != nil {
		return Header{}, damaged("%v", err)
	}
	return h, nil
}

// Read implements [io.Reader] for the snapshot.
func (r *reader) Read(p []byte) (int, error) {
	n, err := r.read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		r.err = err
	}
	return n, err
}

func (r *reader) read(p []byte) (int, error) {
	switch {
	case r.err != nil:
		return 0, r.err
	case r.ended:
		return 0, io.EOF
	case len(p) == 0:
		return 0, nil
	case r.frameLeft == 0:
		var length [4]byte
		if err := r.readFull(length[:]); err != nil {
			return 0, err
		}
		switch r.frameLeft = binary.BigEndian.Uint32(length[:]); {
		case r.frameLeft == 0:
			r.ended = true
			return 0, io.EOF
		case r.frameLeft > maxFrameBytes:
			return 0, damaged("frame too large: %d bytes (limit %d)", r.frameLeft, maxFrameBytes)
		}
	}
	n, err := r.from.Read(p[:min(len(p), int(r.frameLeft))])
	r.frameLeft -= uint32(n)
	r.count(p[:n])
	if err != nil {
		return n, checkTruncated(err)
	}
	return n, nil
}

// readFull fills b and adds it to the size and checksum.
func (r *reader) readFull(b []byte) error {
	if _, err := io.ReadFull(r.from, b); err != nil {
		return checkTruncated(err)
	}
	r.count(b)
	return nil
}

func (r *reader) count(b []byte) {
	r.size += int64(len(b))
	r.sum.Write(b)
}

// checkTruncated converts an unexpected end of file to [ErrDamaged], and returns other errors
// unchanged.
func checkTruncated(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return damaged("unexpected end of file: the backup is incomplete or was truncated")
	}
	return err
}
