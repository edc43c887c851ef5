package disklog

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
)

// torn reports whether the data after the last complete append can be the remains of an append that
// a crash interrupted, and that was therefore never acknowledged. If not, the file is damaged, and
// the error says why.
//
// An interrupted append is always the last one. Before it, the rest of the file was full of zeros.
// So each sector of the append has either the new data or zeros, and the following holds:
//
//   - No complete append follows it. Otherwise it would have been synced before that one.
//   - Each frame is either correct or zeros. So if one follows the frames, they lead to the end of
//     the append or into a sector of zeros, and nowhere else.
//   - If they lead to the end of the append, and its checksum does not match, then one of its
//     sectors is zeros. No entry of Sema has 512 zeros in a row.
//
// One kind of damage looks the same: the last append was synced, and one of its sectors was lost
// later and now reads as zeros. (If that sector had the end of the append before it, both are lost.)
// This is noticed only if the log had been closed, see [Log.Close]. If a crash can leave a sector
// half written, an interrupted append may be reported as damage, which is the safe mistake.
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
