package history

import "time"

const day = 24 * time.Hour

// share returns the part of the size limit that the other stream cannot take from a stream. A stream may exceed its
// share while the other leaves space free and the disk has room.
func (s *store) share(stream int) int64 {
	if stream == busy {
		return s.cfg.MaxBytes / 4
	}
	return s.cfg.MaxBytes / 4 * 3
}

func (s *store) size(stream int) (size int64) {
	for _, f := range s.Files[stream] {
		size += max(f.Size, minFileCost)
	}
	return size
}

func (s *store) totalSize() int64 { return s.size(quiet) + s.size(busy) }

func (s *store) exceedsShare(stream int) bool { return s.size(stream) > s.share(stream) }

// trim deletes the files that exceed the limits, and those whose space the Raft log may soon need.
func (s *store) trim() {
	s.trimToAge() // first, because it may free enough space
	s.trimToSize()
	s.trimToShares()
	s.trimForLog()
}

func (s *store) trimToAge() {
	oldest := s.cfg.Now().Add(-s.cfg.MaxAge).UnixNano()
	for stream := range streams {
		for len(s.Files[stream]) > 0 && s.Files[stream][0].To < oldest {
			s.deleteOldest(stream, reasonRetention)
		}
	}
}

// trimToSize enforces the size limit at the expense of the streams that exceed their shares.
func (s *store) trimToSize() {
	for stream := range streams {
		for s.exceedsShare(stream) && s.totalSize() > s.cfg.MaxBytes {
			f := s.deleteOldest(stream, reasonRetention)
			if stream == quiet {
				s.displacedUntil = f.To
			}
		}
	}
}

// trimToShares shrinks the streams towards their shares while the disk is nearly full. Otherwise one stream could take
// the last free space, and nothing more would be recorded.
func (s *store) trimToShares() {
	headroom := s.cfg.MaxBytes / filesPerStream
	for stream := range streams {
		for s.exceedsShare(stream) && s.cfg.Spare() < headroom {
			s.deleteOldest(stream, reasonRetention)
		}
	}
}

// trimForLog frees the space that the Raft log may soon need.
func (s *store) trimForLog() {
	spare := s.cfg.Spare()
	for _, stream := range []int{busy, quiet} {
		for spare < 0 && len(s.Files[stream]) > 0 {
			f := s.deleteOldest(stream, reasonDisk)
			s.warn.Warn("deleted history file because the disk is low on space", "file", f.Name)
			spare += f.Size
		}
	}
}

// deleteOldest replaces the oldest file of a stream with a gap, and returns that file.
func (s *store) deleteOldest(stream int, reason string) *file {
	f := s.Files[stream][0]
	s.remove(f.Name)
	s.Files[stream] = s.Files[stream][1:]
	s.blocks[stream] = s.blocks[stream][f.blocks:]
	s.addGap(0, f.To, reason)
	return f
}

// tooSmall reports whether the size limit has deleted quiet records of the last day. An operator accepts that by setting
// an age limit of at most a day.
func (s *store) tooSmall() bool {
	dayAgo := s.cfg.Now().Add(-day).UnixNano()
	return s.cfg.MaxAge > day && s.displacedUntil > dayAgo
}
