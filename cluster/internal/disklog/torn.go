package disklog

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
)

// torn reports whether the data after the last complete append could be a torn append: one that a crash
// interrupted, and that was therefore never acknowledged. Any other data there is damage, which torn
// returns as an error.
//
// A torn append is always the last one, and it overwrote only zeros. Each of its sectors therefore
// contains either the new data or zeros, which implies:
//
//   - No complete append follows it, because it would have been synced before that one.
//   - Each frame is either correct or zero. Following the frames leads to the end of the append or into
//     a sector of zeros.
//   - If the frames lead to the end of the append and its checksum does not match, one of its sectors
//     is all zeros. No Sema entry contains 512 consecutive zeros.
//
// One kind of damage looks the same: the last append was synced, but one of its sectors was later lost
// and reads as zeros. (If the previous append ends in that sector, both are lost.) This is detected
// only if the log was closed; see [Log.Close]. On a disk that can write half a sector, a torn append
// may be reported as damage, which is the safe error.
func (s *scan) torn() (bool, error) {
	end := s.writtenUpTo()
	if end == s.end {
		return false, nil // there is no such data
	}
	if at := s.findLaterAppend(end); at > 0 {
		return false, fmt.Errorf("segment %s is damaged after byte %d: %w, but a complete append follows at byte %d",
			s.path, s.end, s.reason, at)
	}
	switch s.reason {
	case errMismatch: // the sector with the last frame was written, so look at those before it
		for from := s.end; from < s.stop-s.stop%sectorLen; from = sectorEnd(from) {
			if allZero(s.data[from:sectorEnd(from)]) {
				return true, nil
			}
		}
	case errZeros:
		if allZero(s.data[max(s.end, s.stop-s.stop%sectorLen):min(sectorEnd(s.stop), len(s.data))]) {
			return true, nil
		}
	}
	return false, fmt.Errorf("segment %s is damaged after byte %d: at byte %d, %w, "+
		"and no missing sector indicates an interrupted write", s.path, s.end, s.stop, s.reason)
}

func sectorEnd(at int) int { return at - at%sectorLen + sectorLen }

// findLaterAppend returns the offset of a complete append that follows an incomplete one, or 0.
func (s *scan) findLaterAppend(end int) int {
	for at := s.end; at+frameLen <= end; at += frameLen {
		if s.data[at] == commitFrame && s.isCompleteAppend(at+frameLen) {
			return at + frameLen
		}
	}
	return 0
}

// isCompleteAppend reports whether a complete append begins at an offset.
func (s *scan) isCompleteAppend(begin int) bool {
	for at := begin; ; {
		length, typ, err := s.frame(at)
		if err != nil {
			return false
		}
		if typ == commitFrame {
			return at > begin && crc32.Checksum(s.data[begin:at], castagnoli) == binary.LittleEndian.Uint32(s.data[at+4:])
		}
		at += length
	}
}
