package leader

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
)

// testLeader returns a leader without a proposer. The test takes proposals out of the queue itself.
func testLeader(queue int) *Leader {
	env := NewEnv(Config{Machine: fsm.New(), Log: hclog.NewNullLogger(), Stats: new(Stats)})
	return &Leader{env: env, queue: newQueue(int64(queue)), ended: make(chan struct{})}
}

func TestFullQueueIsOverloaded(t *testing.T) {
	l := testLeader(1)
	if err := l.enqueue(newProposal(fsm.Command{})); err != nil {
		t.Fatal(err)
	}
	if _, err := l.Submit(context.Background(), fsm.Command{}); !errors.Is(err, sema.ErrOverloaded) {
		t.Fatalf("submit to a full queue: got %v, want ErrOverloaded", err)
	}
}

func TestCancelWhileQueuedFailsDefinitely(t *testing.T) {
	l := testLeader(1)
	ctx, cancel := context.WithCancel(context.Background())
	result := make(chan error)
	go func() {
		_, err := l.Submit(ctx, fsm.Command{})
		result <- err
	}()
	<-l.queue.ready
	cancel()
	if err := <-result; !errors.Is(err, context.Canceled) || errors.Is(err, sema.ErrOutcomeUnknown) {
		t.Fatalf("canceled while queued: got %v, want a definite cancellation", err)
	}
	if e := l.nextEntry(); len(e.batch) != 0 {
		t.Fatal("a command was proposed after its caller was told that it had failed")
	}
}

func TestCancelAfterBatchingHasUnknownOutcome(t *testing.T) {
	l := testLeader(1)
	ctx, cancel := context.WithCancel(context.Background())
	result := make(chan error)
	go func() {
		_, err := l.Submit(ctx, fsm.Command{})
		result <- err
	}()
	<-l.queue.ready
	if e := l.nextEntry(); len(e.batch) != 1 {
		t.Fatal("the command was not added to the entry")
	}
	cancel()
	if err := <-result; !errors.Is(err, sema.ErrOutcomeUnknown) || !errors.Is(err, context.Canceled) {
		t.Fatalf("canceled after batching: got %v, want an unknown outcome", err)
	}
}

func TestExpiriesGoLast(t *testing.T) {
	l := testLeader(8)
	kinds := []fsm.Command{
		{Kind: fsm.Expire, Name: "a"},
		{Kind: fsm.Acquire, Name: "b", Token: 7}, // reclaims an expired lock
		{Kind: fsm.Touch, Name: "a"},
		{Kind: fsm.Acquire, Name: "c"},
		{Kind: fsm.Release, Name: "b", Token: 7},
	}
	for _, c := range kinds {
		if err := l.enqueue(newProposal(c)); err != nil {
			t.Fatal(err)
		}
	}
	var order string
	e := l.nextEntry()
	for _, p := range e.batch {
		order += string('0'+byte(p.commands[0].Kind)) + p.commands[0].Name + " "
	}
	if want := "2a 3b 1c 4a 1b "; order != want {
		t.Fatalf("order %q, want %q", order, want)
	}
}

// Swaps go after renewals, each of their names counts toward an entry, and the largest ones fit.
func TestSwapsFillEntriesByName(t *testing.T) {
	l := testLeader(maxEntryCommands)
	l.level.Store(fsm.Level)
	args := new(fsm.SwapArgs)
	for i := range fsm.MaxSwapSteps {
		args.Steps = append(args.Steps, fsm.SwapStep{Name: strings.Repeat(string(rune('a'+i)), sema.MaxNameBytes), Token: fsm.ReservedToken,
			Deadline: fsm.Never, Action: fsm.SwapGrant, Owner: strings.Repeat("o", sema.MaxOwnerBytes), TTL: fsm.NoTTL})
	}
	for i := range 100 {
		c := fsm.Command{Kind: fsm.Swap, Swap: args}
		if i == 1 {
			c = fsm.Command{Kind: fsm.Touch, Name: "a"}
		}
		if err := l.enqueue(newProposal(c)); err != nil {
			t.Fatal(err)
		}
	}
	e := l.nextEntry()
	for _, p := range e.batch {
		e.commands = append(e.commands, p.commands...)
	}
	if len(e.commands) != maxEntryCommands/fsm.MaxSwapSteps || e.commands[0].Kind != fsm.Touch {
		t.Errorf("got %d commands, the first of kind %d, want 31 swaps after the renewal", len(e.commands), e.commands[0].Kind)
	}
	if _, err := fsm.AppendBatch(nil, fsm.Batch{Commands: e.commands}); err != nil {
		t.Error(err)
	}
}

func TestBatchesAreBounded(t *testing.T) {
	l := testLeader(2 * maxEntryCommands)
	for range 2 * maxEntryCommands {
		if err := l.enqueue(newProposal(fsm.Command{Kind: fsm.Query})); err != nil {
			t.Fatal(err)
		}
	}
	if e := l.nextEntry(); len(e.batch) != maxEntryCommands || l.queue.len() != maxEntryCommands {
		t.Fatalf("%d commands in a batch, %d left", len(e.batch), l.queue.len())
	}
}

// Each command of a proposal counts against the limits of the queue and of an entry. A proposal that
// does not fit into an entry starts the next one.
func TestProposalCountsEachCommand(t *testing.T) {
	together := make([]fsm.Command, MaxProposalCommands)
	for i := range together {
		together[i] = fsm.Command{Kind: fsm.ForceRelease, Name: "a"}
	}
	l := testLeader(8*MaxProposalCommands + 1)
	if err := l.enqueue(newProposal(fsm.Command{Kind: fsm.Query})); err != nil {
		t.Fatal(err)
	}
	for i := range 8 {
		if err := l.enqueue(newProposal(together...)); err != nil {
			t.Fatalf("proposal %d: %v", i, err)
		}
	}
	if err := l.enqueue(newProposal(fsm.Command{Kind: fsm.Query})); !errors.Is(err, sema.ErrOverloaded) {
		t.Fatalf("enqueue beyond the capacity: got %v, want ErrOverloaded", err)
	}
	var sizes []int
	for e := l.nextEntry(); len(e.batch) > 0; e = l.nextEntry() {
		size := 0
		for _, p := range e.batch {
			size += len(p.commands)
		}
		sizes = append(sizes, size)
	}
	if want := []int{1 + MaxProposalCommands, maxEntryCommands, maxEntryCommands, maxEntryCommands, MaxProposalCommands}; !slices.Equal(sizes, want) {
		t.Fatalf("batches of %v commands, want %v", sizes, want)
	}
	if n := l.queue.len(); n != 0 {
		t.Fatalf("%d commands counted in an empty queue", n)
	}
}
