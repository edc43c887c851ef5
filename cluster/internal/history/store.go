package history

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/lib/telemetry/ratelimit"
)

// The streams.
const (
	quiet = iota
	busy
	streams
)

var streamNames = [streams]string{"quiet", "busy"}

const (
	// filesPerStream is the number of files into which a stream's size and age are divided. Retention deletes
	// whole files.
	filesPerStream = 16
	// minFileCost is the least space that a file is assumed to take, which bounds the number of files.
	minFileCost = 4096
)

func fileName(stream int, number uint64) string {
	return fmt.Sprintf("%s-%010d", streamNames[stream], number)
}

// fileNumber is the inverse of fileName. It returns 0 for any other name.
func fileNumber(stream int, name string) uint64 {
	number, err := strconv.ParseUint(strings.TrimPrefix(name, streamNames[stream]+"-"), 10, 63)
	if err != nil || name != fileName(stream, number) {
		return 0
	}
	return number
}

// store manages the files. Only the writer uses it. Queries read copies of Gaps and blocks, so the elements of
// those slices are never overwritten.
type store struct {
	cfg  Config
	warn *ratelimit.Logger
	manifest
	blocks     [streams][]*block  // oldest first
	appendTill [streams]time.Time // when the newest file stops taking blocks
	lastNumber uint64
	changed    bool // since the manifest was written

	// displacedUntil is the end of the last quiet record that the size limit has deleted. It is not stored, so that a
	// restart with a higher limit resets it.
	displacedUntil int64
}

func (s *store) addGap(from, to int64, reason string) {
	s.Gaps = withGap(s.Gaps, lostBlocks(from, to, reason))
	s.changed = true
}

// load reads the manifest and the block headers. It returns the reason for a gap between them and the node's
// snapshot, if there turns out to be one. It changes nothing and returns false if the files describe another log.
func (s *store) load() (reason string, ok bool) {
	sizes, err := s.cfg.Dir.List()
	if err != nil {
		s.warn.Warn("cannot list the history files", "error", err)
	}
	names := slices.Sorted(maps.Keys(sizes))
	s.manifest, err = readManifest(s.cfg.Dir, sizes[manifestName])
	if s.Disk != "" && s.Disk != s.cfg.Disk && s.Position.Index > 0 {
		return "", false
	}
	rebuild := err != nil && len(sizes) > 0
	switch {
	case rebuild:
		s.warn.Warn("skipping unreadable history file", "file", manifestName, "error", err)
		reason = reasonDamaged
	case err != nil || s.Closed:
		reason = reasonDisabled
	default:
		reason = reasonCrash
	}
	intact := position{Index: math.MaxUint64, Active: -1} // everything up to here is undamaged
	var damage []gap
	for stream := range streams {
		for _, name := range names {
			number := fileNumber(stream, name)
			s.lastNumber = max(s.lastNumber, number)
			switch {
			case number == 0:
			case rebuild:
				s.Files[stream] = append(s.Files[stream], &file{Name: name, Size: sizes[name]})
			case !slices.ContainsFunc(s.Files[stream], func(f *file) bool { return f.Name == name }):
				s.remove(name) // never committed
			}
		}
		for _, f := range s.Files[stream] {
			s.lastNumber = max(s.lastNumber, fileNumber(stream, f.Name))
			if err := s.loadFile(stream, f, sizes[f.Name]); err != nil {
				s.warn.Warn("skipping unreadable history file", "file", f.Name, "error", err)
				damage = append(damage, lostBlocks(f.From, f.To, reasonDamaged))
				f.damaged = true
				if last := lastPosition(s.blocks[stream]); last.Index < intact.Index {
					intact = last
				}
			}
		}
	}
	if rebuild {
		until := s.rebuild()
		intact = position{Active: -1}
		damage = []gap{{To: until, Reason: reasonDamaged, BlockedUntil: until + int64(sema.MaxTimeout)}}
	}
	replayable := len(damage) > 0 && intact.Index >= s.cfg.SnapshotIndex // the log has everything that was lost
	if replayable {
		s.Position = intact
		damage = nil
	}
	for _, g := range damage {
		s.Gaps = withGap(s.Gaps, g)
	}
	s.discardUncommitted(sizes, replayable)
	s.Disk = s.cfg.Disk
	s.Closed = false
	s.changed = true
	return reason, true
}

// lastPosition returns the position of the last block. Its Active matches no state.
func lastPosition(blocks []*block) position {
	if len(blocks) == 0 {
		return position{Active: -1}
	}
	b := blocks[len(blocks)-1]
	return position{Index: b.index, Wall: b.firstEnd, Active: -1}
}

// loadFile adds the readable blocks of a file to its stream.
func (s *store) loadFile(stream int, f *file, size int64) error {
	r, err := s.cfg.Dir.Open(f.Name)
	if err != nil {
		return err
	}
	defer r.Close()
	blocks, err := readHeaders(r, f.Name, min(size, f.Size))
	s.blocks[stream] = append(s.blocks[stream], blocks...)
	f.blocks = len(blocks)
	if err == nil && size < f.Size {
		return fmt.Errorf("only %d of %d bytes exist", size, f.Size)
	}
	return err
}

// rebuild derives what a lost manifest held from the blocks, and returns the latest time that it may have covered.
func (s *store) rebuild() (until int64) {
	until = s.cfg.Now().UnixNano()
	for stream, blocks := range s.blocks {
		if last := lastPosition(blocks); last.Index >= s.Position.Index {
			s.Position = last
		}
		for _, f := range s.Files[stream] {
			f.To = until
		}
	}
	return until
}

// discardUncommitted deletes the blocks after the position, which replaying the log will add again. Unless that
// also replaces what is damaged, it leaves damaged files to retention: a later start may be able to read them.
func (s *store) discardUncommitted(sizes map[string]int64, replayable bool) {
	for stream, blocks := range s.blocks {
		var kept []*block
		s.Files[stream] = slices.DeleteFunc(s.Files[stream], func(f *file) bool {
			own := blocks[:f.blocks]
			blocks = blocks[f.blocks:]
			if f.damaged && !replayable {
				kept = append(kept, own...)
				return false
			}
			for len(own) > 0 && own[len(own)-1].index > s.Position.Index {
				own = own[:len(own)-1]
			}
			if len(own) == 0 {
				s.remove(f.Name)
				return true
			}
			kept = append(kept, own...)
			f.blocks = len(own)
			f.Size = own[len(own)-1].end()
			if sizes[f.Name] > f.Size {
				if err := s.cfg.Dir.Truncate(f.Name, f.Size); err != nil {
					s.warn.Warn("cannot truncate history file", "file", f.Name, "error", err)
				}
			}
			return false
		})
		s.blocks[stream] = kept
	}
}

func (s *store) remove(name string) {
	if err := s.cfg.Dir.Remove(name); err != nil {
		s.warn.Warn("cannot delete history file", "file", name, "error", err)
	}
}

// append writes a block, or records a gap and returns false.
func (s *store) append(stream int, b block) bool {
	b.length = uint32(len(b.payload))
	b.sum = checksum(b.payload)
	data := b.encode()
	if s.cfg.Spare() < int64(len(data)) {
		s.warn.Warn("history is not recorded because the disk is low on space")
		s.addGap(b.firstEnd, b.lastEnd, reasonDisk)
		return false
	}
	list := s.Files[stream]
	now := s.cfg.Now()
	if len(list) == 0 || !now.Before(s.appendTill[stream]) || list[len(list)-1].Size >= s.share(stream)/filesPerStream {
		s.lastNumber++
		list = append(list, &file{Name: fileName(stream, s.lastNumber), From: b.firstEnd, To: b.lastEnd})
		s.appendTill[stream] = now.Add(s.cfg.MaxAge / filesPerStream)
	}
	f := list[len(list)-1]
	if err := s.cfg.Dir.Append(f.Name, data); err != nil {
		s.warn.Warn("cannot write history file", "file", f.Name, "error", err)
		s.addGap(b.firstEnd, b.lastEnd, reasonDisk)
		s.appendTill[stream] = time.Time{} // the file may end in part of a block
		if f.blocks == 0 {
			s.remove(f.Name)
		}
		return false
	}
	b.file = f.Name
	b.offset = f.Size
	b.payload = nil
	f.Size = b.end()
	f.From = min(f.From, b.firstEnd)
	f.To = max(f.To, b.lastEnd)
	f.blocks++
	s.Files[stream] = list
	s.blocks[stream] = append(s.blocks[stream], &b)
	s.changed = true
	return true
}

// commit writes the manifest if it has changed. If that fails, a restart resumes from the previous one.
func (s *store) commit() {
	if !s.changed {
		return
	}
	if err := s.write(s.cfg.Dir); err != nil {
		s.warn.Warn("cannot write history file", "file", manifestName, "error", err)
		return
	}
	s.changed = false
}
