package oracle_test

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/testkit/oracle"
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
			expect(t, oracle.ByTheLog(newHistory(), j, oracle.Limits{}))
		})
	}
}

// The commands are random, so no leader reclaims locks in time. All other checks of the log must pass.
func TestRandomJournalsRaiseNoFalseAlarm(t *testing.T) {
	for seed := range uint64(2000) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			chance := rand.New(rand.NewPCG(seed, 0))
			j := newJournal(randomCommands(chance, 60, seed >= 1000)...)
			expect(t, oracle.ByTheLog(newHistory(), j, oracle.Limits{Overstay: time.Hour}))
		})
	}
}

// randomCommands returns acquires of two names, and commands that end recent requests or locks. If limits is set, other
// commands change the limits of these names.
func randomCommands(chance *rand.Rand, count int, limits bool) (commands []fsm.Command) {
	kinds := 8
	if limits {
		kinds += 2
	}
	requests := 1
	commands = append(commands, logAcquire(requests))
	for len(commands) < count {
		request := max(1, requests-chance.IntN(4))
		token := 1 + chance.Uint64N(uint64(requests))
		switch chance.IntN(kinds) {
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
		case 5, 6, 7:
			commands = append(commands, logRelease(token))
		default:
			commands = append(commands, randomLimit(chance, commands))
		}
	}
	return commands
}

// randomLimit returns a command that sets or clears a limit, or a duplicate of an earlier one.
func randomLimit(chance *rand.Rand, earlier []fsm.Command) fsm.Command {
	if c := earlier[chance.IntN(len(earlier))]; c.Kind == fsm.SetLimit {
		return c
	}
	c := logLimit(100+len(earlier), chance.IntN(4))
	if chance.IntN(3) == 0 {
		c = logClear(100 + len(earlier))
	}
	c.Name = []string{"a", "b"}[chance.IntN(2)]
	return c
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
	if chance.IntN(2) == 0 && !terms.Exclusive() {
		terms.Weight = 2
	}
	if chance.IntN(4) == 0 {
		terms.Also = sema.NewParts(sema.Part{Name: "b", Shared: true})
	}
	return terms
}
