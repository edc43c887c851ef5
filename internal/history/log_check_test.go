package history_test

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/history"
)

// A command first removes a released lock whose minimum hold time has elapsed. The command can then end the lock that
// this granted to the first waiter, and grant one to the second.
func TestCommandMayEndTheLockThatItGranted(t *testing.T) {
	kept := logAcquire(1)
	kept.Terms = &sema.Terms{AtLeast: 3500 * time.Millisecond}
	for name, end := range map[string]fsm.Command{
		"undo":           logUndo(2),
		"forced release": {Kind: fsm.ForceRelease, Name: "a", Token: 2},
	} {
		t.Run(name, func(t *testing.T) {
			j := newJournal(kept, logWait(2), logWait(3), logRelease(1), end)
			expect(t, history.ByTheLog(newHistory(), j, history.Limits{}))
		})
	}
}

// The commands are random, so no leader reclaims locks in time. All other checks of the log must pass.
func TestRandomJournalsRaiseNoFalseAlarm(t *testing.T) {
	for seed := range uint64(1000) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			chance := rand.New(rand.NewPCG(seed, 0))
			j := newJournal(randomCommands(chance, 60)...)
			expect(t, history.ByTheLog(newHistory(), j, history.Limits{Overstay: time.Hour}))
		})
	}
}

// randomCommands returns acquires of two names, and commands that end recent requests or locks.
func randomCommands(chance *rand.Rand, count int) (commands []fsm.Command) {
	requests := 1
	commands = append(commands, logAcquire(requests))
	for len(commands) < count {
		request := max(1, requests-chance.IntN(4))
		token := 1 + chance.Uint64N(uint64(requests))
		switch chance.IntN(8) {
		case 0, 1:
			requests++
			c := logWait(requests)
			c.Terms = randomTerms(chance)
			commands = append(commands, c)
		case 2:
			commands = append(commands, logUndo(request))
		case 3:
			commands = append(commands, logTakeBack(request, token))
		case 4:
			commands = append(commands, fsm.Command{Kind: fsm.ForceRelease, Name: "a", Token: token})
		default:
			commands = append(commands, logRelease(token))
		}
	}
	return commands
}

func randomTerms(chance *rand.Rand) *sema.Terms {
	terms := &sema.Terms{AtLeast: time.Duration(1+chance.IntN(8)) * time.Second}
	switch chance.IntN(5) {
	case 0:
		terms.Shared = true
	case 1:
		terms.Permits = 2
	case 2:
		terms.Also = sema.NewParts(sema.Part{Name: "b"})
	}
	return terms
}
