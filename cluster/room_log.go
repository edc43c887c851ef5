package cluster

import "time"

// A Log writes one line when state memory runs low, when the cluster becomes full, and when either
// condition ends. The zero value is ready for use during one term.
type roomLog struct {
	stage          int       // the stage that was logged last
	rejected       uint64    // the number of rejections at the last report
	rejectedAt     time.Time // when a report last found new rejections
	rejectedBefore uint64    // the number of rejections before the cluster became full
}

// The stages of a Log.
const (
	stageNormal = iota
	stageLow
	stageFull
)

const (
	lowFrom   = 80 // percentage of the state limit
	lowUntil  = 75
	fullUntil = 95
	// fullEndsAfter is the time without rejections after which the cluster is no longer considered
	// full.
	fullEndsAfter = 10 * time.Second
)

// Report logs a change of stage. used is the size of the state, including the growth expected from
// pending commands.
func (s *roomLog) report(l *leader) {
	r, now := &l.node.room, time.Now()
	rejected := r.rejected[noMemory].Load() + r.rejected[noDisks].Load()
	before := s.rejected
	if s.rejected = rejected; rejected != before && !s.rejectedAt.IsZero() {
		s.rejectedAt = now
	}
	if s.rejectedAt.IsZero() { // the first report ignores rejections from earlier terms
		before, s.rejectedAt = rejected, now.Add(-fullEndsAfter)
	}
	used, limit := l.stateBytes(), r.maxState.Load()
	percent := uint64(0)
	if limit > 0 {
		percent = 100 * used / limit
	}
	stage := s.next(percent, rejected != before, now)
	if stage == s.stage {
		return
	}
	was := s.stage
	s.stage = stage
	_, least := r.least()
	args := []any{"used", megabytes(used), "limit", megabytes(limit), "leastMemory", least}
	if largest := r.largest.Load(); largest != nil {
		args = append(args, "mostBy", largest.String(), "share", largest.share)
	}
	if disks := r.fullDisks.Load(); disks != nil {
		args = append(args, "disks", disks.Advice)
	}
	switch {
	case stage == stageFull:
		s.rejectedBefore = before
		l.node.log.Warn("cluster is full: rejecting new locks and waiters, still serving other requests", args...)
	case was == stageFull:
		l.node.log.Info("cluster has capacity for new locks again", append(args, "refused", rejected-s.rejectedBefore)...)
	case stage == stageLow:
		l.node.log.Warn("memory for locks is running low", args...)
	default:
		l.node.log.Info("memory for locks is no longer low", args...)
	}
}

// next returns the stage, given the percentage of memory in use and whether calls were rejected since
// the last report. Each stage ends at a lower percentage than it begins, to avoid flapping.
func (s *roomLog) next(percent uint64, rejected bool, now time.Time) int {
	switch {
	case rejected, s.stage == stageFull && (percent >= fullUntil || now.Sub(s.rejectedAt) < fullEndsAfter):
		return stageFull
	case percent >= lowFrom, s.stage != stageNormal && percent >= lowUntil:
		return stageLow
	}
	return stageNormal
}
