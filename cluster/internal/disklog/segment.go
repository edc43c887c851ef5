package disklog

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
)

// The layout of a segment, as described in raft-wal's README. Integers are little endian.
const (
	headerLen   = 32 // magic, version, base index, id, codec
	frameLen    = 8  // type, 3 bytes of zero, length or CRC-32C
	sectorLen   = 512
	magic       = 0x58eb6b0d
	entryFrame  = 1
	indexFrame  = 2
	commitFrame = 3
)

// scan is the result of reading a whole segment and verifying each append.
type scan struct {
	path    string
	info    types.SegmentInfo
	data    []byte
	offsets []uint32 // of the frames of entries, in order
	index   uint64   // offset of the index after the last append; 0 if the segment is not full
	begin   int      // start of the last complete append
	end     int      // end of that append
	// stop is the offset after end at which reading frames stopped, and reason is why.
	stop   int
	reason error
}

// Reasons to stop reading frames. Anything else is damage.
var (
	errZeros    = errors.New("no data was written")
	errMismatch = errors.New("checksum mismatch in an append")
	errFull     = errors.New("the segment is full")
)

// readSegment reads a segment up to the first invalid frame. It returns an error if the file cannot
// be read, or if its header belongs to another segment.
func readSegment(dir string, info types.SegmentInfo) (*scan, error) {
	s := &scan{path: filepath.Join(dir, segment.FileName(info)), info: info}
	var err error
	if s.data, err = os.ReadFile(s.path); os.IsNotExist(err) {
		return nil, fmt.Errorf("segment %s is missing", s.path)
	} else if err != nil {
		return nil, err
	}
	if len(s.data) < int(info.SizeLimit) { // the file had this length before anything was written
		return nil, fmt.Errorf("segment %s is truncated: it has %d bytes but was created with more than %d",
			s.path, len(s.data), info.SizeLimit)
	}
	s.readFrames()
	if s.end > 0 {
		return s, s.checkHeader()
	}
	return s, nil
}

func (s *scan) readFrames() {
	begin := 0 // the first append includes the header
	at := headerLen
	var offsets []uint32
	var index uint64
	for {
		length, typ, err := s.frame(at)
		if err != nil {
			s.stop = at
			s.reason = err
			return
		}
		switch typ {
		case entryFrame:
			offsets = append(offsets, uint32(at))
		case indexFrame:
			index = uint64(at) + frameLen
		case commitFrame:
			if crc32.Checksum(s.data[begin:at], castagnoli) != binary.LittleEndian.Uint32(s.data[at+4:]) {
				s.stop = at
				s.reason = errMismatch
				return
			}
			s.begin = begin
			s.end = at + frameLen
			s.offsets = offsets
			s.index = index
			begin = s.end
		}
		at += length
		if s.index > 0 {
			s.stop = at
			s.reason = errFull
			return
		}
	}
}

// frame returns the length and the type of the frame at an offset.
func (s *scan) frame(at int) (length int, typ byte, err error) {
	if at+frameLen > len(s.data) {
		return 0, 0, fmt.Errorf("unexpected end of file at byte %d", at)
	}
	head := s.data[at : at+frameLen]
	if allZero(head) {
		return 0, 0, errZeros
	}
	if head[1]|head[2]|head[3] != 0 {
		return 0, 0, fmt.Errorf("invalid frame header at byte %d", at)
	}
	switch typ = head[0]; typ {
	case commitFrame:
		return frameLen, typ, nil
	case entryFrame, indexFrame:
		n := int(binary.LittleEndian.Uint32(head[4:]))
		if n > segment.MaxEntrySize || at+frameLen+n > len(s.data) {
			return 0, 0, fmt.Errorf("invalid frame length %d at byte %d", n, at)
		}
		return frameLen + (n+7)&^7, typ, nil
	}
	return 0, 0, fmt.Errorf("invalid frame type %d at byte %d", typ, at)
}

// checkHeader compares the header with the table. The header is part of the first append.
func (s *scan) checkHeader() error {
	h := s.data
	if binary.LittleEndian.Uint64(h) != magic || binary.LittleEndian.Uint64(h[8:]) != s.info.BaseIndex ||
		binary.LittleEndian.Uint64(h[16:]) != s.info.ID || binary.LittleEndian.Uint64(h[24:]) != codecID {
		return fmt.Errorf("segment %s has the header of another segment: %x", s.path, h[:headerLen])
	}
	return nil
}

// last returns the index of the newest entry, 0 if there is none.
func (s *scan) last() uint64 {
	if len(s.offsets) == 0 {
		return 0
	}
	return s.info.BaseIndex + uint64(len(s.offsets)) - 1
}

// entry returns the data of an entry, which must be in the segment.
func (s *scan) entry(index uint64) []byte {
	at := int(s.offsets[index-s.info.BaseIndex])
	n := int(binary.LittleEndian.Uint32(s.data[at+4:]))
	return s.data[at+frameLen : at+frameLen+n]
}

// checkSealed compares a full segment with the table.
func (s *scan) checkSealed() error {
	switch {
	case s.index == 0:
		return fmt.Errorf("segment %s is damaged after byte %d: %w", s.path, s.end, s.reason)
	case s.index != s.info.IndexStart || s.info.MaxIndex > s.last():
		return fmt.Errorf("segment %s ends at entry %d with its index at byte %d, want entry %d and byte %d",
			s.path, s.last(), s.index, s.info.MaxIndex, s.info.IndexStart)
	}
	for i, offset := range s.offsets {
		at := int(s.index) + 4*i
		if at+4 > s.end || binary.LittleEndian.Uint32(s.data[at:]) != offset {
			return fmt.Errorf("segment %s has a wrong offset for entry %d in its index", s.path, s.info.BaseIndex+uint64(i))
		}
	}
	return nil
}

// writtenUpTo returns the end of the nonzero data after the last complete append.
func (s *scan) writtenUpTo() int {
	n := len(s.data)
	for n-len(zeros) > s.end && allZero(s.data[n-len(zeros):n]) {
		n -= len(zeros)
	}
	for n > s.end && s.data[n-1] == 0 {
		n--
	}
	return n
}

// zeros is used to compare files with, and to overwrite them.
var zeros [64 << 10]byte

func allZero(b []byte) bool {
	for len(b) > len(zeros) {
		if !bytes.Equal(b[:len(zeros)], zeros[:]) {
			return false
		}
		b = b[len(zeros):]
	}
	return bytes.Equal(b, zeros[:len(b)])
}
