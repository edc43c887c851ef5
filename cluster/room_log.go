package cluster

import "time"

// roomLog logs when the memory for holds gets scarce, when it is full, and when that is over: one line each.
type roomLog struct {
	stage         int       // the stage that was logged last
	refused       uint64    // how many calls had been refused at the last report
	refusedAt     time.Time // when a report last found new refusals
	refusedBefore uint64    // how many calls had been refused before the stage became full
}

// The stages of roomLog.
const (
	roomy = iota
	scarce
	full
)

const (
	scarceFrom  = 80 // percent of what the state may take
	scarceUntil = 75
	fullUntil   = 95
	// fullEndsAfter is how long no call must have been refused for the stage full to end.
	fullEndsAfter = 10 * time.Second
)

// report checks how much room there is, and logs a change of the stage.
func (s *roomLog) report(l *leader) {
	r, now := &l.node.room, time.Now()
	refused := r.refused[noMemory].Load() + r.refused[noDisks].Load()
	before := s.refused
	if s.refused = refused; refused != before && !s.refusedAt.IsZero() {
		s.refusedAt = now
	}
	if s.refusedAt.IsZero() { // the first report: refusals from before this node led do not count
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

// next returns the stage, given how much of the memory is used, and whether calls were refused since the last report.
// A stage ends at a lower value than it begins, so that it does not change all the time.
func (s *roomLog) next(percent uint64, refused bool, now time.Time) int {
	switch {
	case refused, s.stage == full && (percent >= fullUntil || now.Sub(s.refusedAt) < fullEndsAfter):
		return full
	case percent >= scarceFrom, s.stage != roomy && percent >= scarceUntil:
		return scarce
	}
	return roomy
}
