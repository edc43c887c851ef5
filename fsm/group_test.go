package fsm

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/semanode/sema"
)

// releasedBlockers is [group.blockers] as earlier releases have it. Replicas of all releases must reclaim the same holds,
// so do not change it.
func (g *group) releasedBlockers(t demand, now Time, limit int) (out []*member) {
	rest, known := g.loadAt(now)
	if !known || rest.fits(t) || !g.fitsWithoutExpired(t, now) {
		return nil
	}
	rest = rest.clone()
	for m := range g.expiredMembers(false, now) {
		rest.remove(demandOf(&m.terms))
		if out = append(out, m); len(out) == limit || rest.fits(t) {
			break
		}
	}
	return out
}

// maxRandomDeadline is small, so that deadlines often equal each other and the current time.
const maxRandomDeadline = 12

// randomTerms returns the options of a shared lock, or of a semaphore with about the given number of permits.
func randomTerms(r *rand.Rand, permits int) sema.Terms {
	weight := 1 + r.IntN(3)
	switch r.IntN(8) {
	case 0:
		return sema.Terms{Shared: true, Weight: weight}
	case 1:
		return sema.Terms{Permits: 1 + r.IntN(2*permits), Weight: weight}
	}
	return sema.Terms{Permits: permits, Weight: weight}
}

// randomGroup returns a group that is usually close to its permit limit. Some of its members are finished.
func randomGroup(r *rand.Rand, permits int) *group {
	g := newGroup()
	for token := range 1 + r.Uint64N(uint64(permits)) {
		m := &member{
			hold:     hold{token: token + 1, deadline: Time(r.IntN(maxRandomDeadline))},
			terms:    randomTerms(r, permits),
			finished: r.IntN(6) == 0,
		}
		if g.len() == 0 || g.fits(demandOf(&m.terms)) {
			g.add(m)
		}
	}
	return g
}

func tokensOf(members []*member) (tokens []uint64) {
	for _, m := range members {
		tokens = append(tokens, m.token)
	}
	return tokens
}

func TestBlockersMatchEarlierReleases(t *testing.T) {
	var complete, atLimit, hopeless int
	for seed := range uint64(2000) {
		r := rand.New(rand.NewPCG(seed, 0))
		permits := 1 + r.IntN(40)
		g := randomGroup(r, permits)
		for range 50 {
			terms := randomTerms(r, permits)
			terms.Weight += r.IntN(permits)
			d := demandOf(&terms)
			now := Time(r.IntN(maxRandomDeadline+2) - 1)
			limit := []int{0, 1, 2, 5, MaxEffects}[r.IntN(5)]

			want := g.releasedBlockers(d, now, limit)
			if got := g.blockers(d, now, limit); !slices.Equal(got, want) {
				t.Fatalf("seed %d: blockers(%+v, %d, %d) = %v, want %v", seed, d, now, limit, tokensOf(got), tokensOf(want))
			}
			switch {
			case len(want) > 0 && len(want) == limit:
				atLimit++
			case len(want) > 0:
				complete++
			case g.lastExpired(now) != nil && !g.fitsWithoutExpired(d, now):
				hopeless++
			}
		}
	}
	if min(complete, atLimit, hopeless) < 1000 {
		t.Errorf("too few cases of one kind: %d complete, %d at the limit and %d hopeless", complete, atLimit, hopeless)
	}
}

func TestLastExpiredIsReclaimedLast(t *testing.T) {
	for seed := range uint64(500) {
		r := rand.New(rand.NewPCG(seed, 0))
		g := randomGroup(r, 1+r.IntN(40))
		for now := Time(-1); now <= maxRandomDeadline; now++ {
			var want *member
			for m := range g.expiredMembers(false, now) {
				want = m
			}
			if got := g.lastExpired(now); got != want {
				t.Fatalf("seed %d: lastExpired(%d) = %+v, want %+v", seed, now, got, want)
			}
		}
	}
}
