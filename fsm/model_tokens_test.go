package fsm_test

import (
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/semanode/sema/fsm"
)

// modelFloor is the model of clock tokens. It expects a clock that is wrong by less than 400 days.
type modelFloor struct {
	clockTokens bool
	level       int
	// The floor passes through a token at a time, in microseconds. Both are 0 until the first grant at its level.
	token, at int64
}

// raiseTokens applies the stamp of an entry.
func (m *model) raiseTokens(s fsm.Stamp) {
	if s.ClockTokens && !m.floor.clockTokens {
		m.floor.clockTokens = true
		m.token = max(m.token, uint64(time.Duration(s.Wall).Microseconds()))
	}
}

// nextToken advances the last token for a grant.
func (m *model) nextToken() {
	now := m.wall(m.clock).UnixMicro()
	hasTime := now > 0 // false until an entry is appended in the term of its stamp
	if f := &m.floor; hasTime && f.clockTokens && f.level >= fsm.LevelFloor {
		if f.token == 0 {
			f.token = int64(m.token)
			f.at = min(f.token, now)
		}
		m.token = max(m.token, uint64(f.token+now/16-f.at/16))
	}
	m.token++
}

// useClock enables clock tokens, the feature level of their floor, or both.
func (r *replicas) useClock(t *rapid.T) {
	batch := fsm.Batch{Stamp: r.stamp(t)}
	batch.ClockTokens = rapid.Bool().Draw(t, "clock tokens")
	if rapid.Bool().Draw(t, "floor") {
		batch.Commands = append(batch.Commands, fsm.Mark(fsm.LevelFloor))
	}
	r.apply(t, batch)
}

// A state that returns to any of its snapshots grants no token again, whichever command grants the lock.
func TestTokensRiseAfterLostEntries(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		m := fsm.New()
		apply(t, m, entryOf(t, enablingAt(0), fsm.Mark(fsm.LevelFloor)))
		snapshots := [][]byte{snapshotOf(t, m)}
		var now time.Duration
		var last uint64
		for n := range uint64(rapid.IntRange(2, 30).Draw(rt, "grants")) {
			now += rapid.SampledFrom([]time.Duration{time.Second, time.Hour, 10 * 24 * time.Hour}).Draw(rt, "pause")
			if rapid.Bool().Draw(rt, "revert") {
				m = restore(t, rapid.SampledFrom(snapshots).Draw(rt, "snapshot"))
			}
			if holder := m.Look("a"); holder.Token == 0 {
				apply(t, m, entryOf(t, wallAt(now), acquire("a", 1, n+1)))
			} else { // the waiter is granted by the release
				release := fsm.Command{Kind: fsm.ForceRelease, Name: "a", Token: holder.Token}
				apply(t, m, entryOf(t, wallAt(now), waiting("a", 1, n+1), release))
			}
			token := m.Look("a").Token
			if token <= last || token > microsAt(now) {
				rt.Fatalf("got the token %d after %d, at the time %d", token, last, microsAt(now))
			}
			last = token
			snapshots = append(snapshots, snapshotOf(t, m))
		}
	})
}
