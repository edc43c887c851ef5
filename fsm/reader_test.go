package fsm_test

import (
	"math/rand/v2"
	"reflect"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
)

// A result without an entry must equal the result after an entry of the same time, and must not be the first to show an expiry
// or a cutoff.
func TestReaderPredictsTheNextEntry(t *testing.T) {
	wanted := fsm.Wanted{Line: 10, Holders: 10}
	var withEntry, withoutEntry int
	for seed := range uint64(300) {
		chance := rand.New(rand.NewPCG(seed, 0))
		seconds := func(most int) time.Duration { return time.Duration(1+chance.IntN(most)) * time.Second }
		m := fsm.New()
		permits := chance.IntN(4)
		for client := range 1 + chance.IntN(3) {
			c := withTerms(sema.Terms{Permits: permits}, "job", client, true)
			c.Timeout = seconds(10)
			switch chance.IntN(3) {
			case 0:
				c.Terms.AtMost = c.Timeout + seconds(5)
			case 1:
				c.Terms.AtLeast = seconds(15)
			}
			if *c.Terms == (sema.Terms{}) {
				c.Terms = nil
			}
			token := apply(t, m, entryOf(t, at(0), c))[0].Info.Token
			switch chance.IntN(4) {
			case 0:
				apply(t, m, entryOf(t, at(0), fsm.Command{Kind: fsm.Release, Name: "job", Token: token}))
			case 1:
				apply(t, m, entryOf(t, at(0), fsm.Command{Kind: fsm.Revoke, Name: "job", Token: token, Timeout: seconds(10)}))
			}
		}
		for now := time.Duration(0); now < 20*time.Second; now += 500 * time.Millisecond {
			before, _ := m.Describe("job", wanted)
			getter, lister := m.At(fsm.Time(now)), m.At(fsm.Time(now))
			got, _ := getter.Describe("job", wanted)
			page := lister.ListHolders("", "", 100, 10, 10)
			apply(t, m, entryOf(t, at(now), fsm.Command{Kind: fsm.Query, Name: "job"}))
			want, _ := m.Describe("job", wanted)

			if irreversible := countEnded(want) != countEnded(before); getter.NeedsEntry() != irreversible || lister.NeedsEntry() != irreversible {
				t.Fatalf("seed %d at %v: NeedsEntry is %v for a get and %v for a list, want %v", seed, now, getter.NeedsEntry(), lister.NeedsEntry(), irreversible)
			}
			if getter.NeedsEntry() {
				withEntry++
				continue
			}
			withoutEntry++
			if !reflect.DeepEqual(got, want) || !reflect.DeepEqual(page, m.ListHolders("", "", 100, 10, 10)) {
				t.Fatalf("seed %d at %v: got %+v and %+v, want %+v", seed, now, got, page, want)
			}
		}
	}
	if withEntry == 0 || withoutEntry == 0 {
		t.Errorf("inconclusive: %d reads needed an entry, and %d did not", withEntry, withoutEntry)
	}
}

// endedHolds summarizes what a failover must not undo.
type endedHolds struct {
	tokens          uint64 // the sum, which changes if a hold is removed
	expired, cutOff int
}

func countEnded(d fsm.Description) (n endedHolds) {
	for _, h := range d.Holders {
		n.tokens += h.Token
		if h.Expired {
			n.expired++
		}
		if cutoff := h.Cutoff(); cutoff.Reason != 0 && cutoff.In == 0 {
			n.cutOff++
		}
	}
	return n
}
