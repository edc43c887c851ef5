package cluster

import "time"

// A Log writes one line when state memory runs low, when the cluster becomes full, and when either
// condition ends. The zero value is ready for use during one term.
type roomLog struct {
	stage         int       // the stage that was logged last
	refused       uint64    // the number of rejections at the last report
	refusedAt     time.Time // when a report last found new rejections
	refusedBefore uint64    // the number of rejections before the cluster became full
}

// The stages of a Log.
const (
	roomy = iota
	scarce
	full
)

const (
	scarceFrom  = 80 // percentage of the state limit
	scarceUntil = 75
	fullUntil   = 95
	// fullEndsAfter is the time without rejections after which the cluster is no longer considered
	// full.
	fullEndsAfter = 10 * time.Second
)

// Report logs a change of stage. used is the size of the state, including the growth expected from
// pending commands.
func (s *roomLog) report(l *leader) {
	r, now := &l.node.room, time.Now()
	refused := r.refused[noMemory].Load() + r.refused[noDisks].Load()
	before := s.refused
	if s.refused = refused; refused != before && !s.refusedAt.IsZero() {
		s.refusedAt = now
	}
	if s.refusedAt.IsZero() { // the first report ignores rejections from earlier terms
		before, s.refusedAt = refused, now.Add(-fullEndsAfter)
	}
	used, most := l.stateBytes(), r.maxState.Load()
	percent := uint64(0)
	if most > 0 {
		percent = 100 * used / most
	}
	stage := s.next(percent, refused != before, now)
	if stage == s.stage {
		return
	}
	was := s.stage
	s.stage = stage
	_, least := r.least()
	args := []any{"used", megabytes(used), "limit", megabytes(most), "leastMemory", least}
	if big := r.biggest.Load(); big != nil {
		args = append(args, "mostBy", big.String(), "share", big.share)
	}
	if disks := r.fullDisks.Load(); disks != nil {
		args = append(args, "disks", disks.Advice)
	}
	switch {
	case stage == full:
		s.refusedBefore = before
		l.node.log.Warn("cluster is full: rejecting new locks and waiters, still serving other requests", args...)
	case was == full:
		l.node.log.Info("cluster has capacity for new locks again", append(args, "refused", refused-s.refusedBefore)...)
	case stage == scarce:
		l.node.log.Warn("memory for locks is running low", args...)
	default:
		l.node.log.Info("memory for locks is no longer low", args...)
	}
}

// next returns the stage, given the percentage of memory in use and whether calls were rejected since
// the last report. Each stage ends at a lower percentage than it begins, to avoid flapping.
func (s *roomLog) next(percent uint64, refused bool, now time.Time) int {
	switch {
	case refused, s.stage == full && (percent >= fullUntil || now.Sub(s.refusedAt) < fullEndsAfter):
		return full
	case percent >= scarceFrom, s.stage != roomy && percent >= scarceUntil:
		return scarce
	}
	return roomy
}
