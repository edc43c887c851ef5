package fsm_test

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/testutil"
)

// swapModel is a reference implementation of swaps next to plain native locks and their queues.
type swapModel struct {
	now       fsm.Time
	lastToken uint64
	locks     map[string]*swapModelLock
	waiting   map[string]int
	decided   map[uint64]bool // by sequence number
}

type swapModelLock struct {
	token           uint64
	owner, identity string
	deadline        fsm.Time
	native          bool
}

const swapModelTTL = 10 * time.Second // of native locks

func (m *swapModel) deadline(ttl time.Duration) fsm.Time {
	if ttl == fsm.NoTTL {
		return fsm.Never
	}
	return m.now.Add(ttl)
}

func (m *swapModel) grant(name string, l swapModelLock, ttl time.Duration) {
	m.lastToken++
	l.token = m.lastToken
	l.deadline = m.deadline(ttl)
	m.locks[name] = &l
}

func (m *swapModel) end(name string) {
	if delete(m.locks, name); m.waiting[name] > 0 {
		m.waiting[name]--
		m.grant(name, swapModelLock{owner: "owner", native: true}, swapModelTTL)
	}
}

func (m *swapModel) keys(c *fsm.Command) []fsm.KeyState {
	keys := make([]fsm.KeyState, len(c.Swap.Steps))
	for i, p := range c.Swap.Steps {
		if l := m.locks[p.Name]; l != nil {
			keys[i] = fsm.KeyState{Token: l.token, Owner: l.owner, Deadline: l.deadline, Left: time.Duration(max(0, l.deadline-m.now)),
				Native: l.native || l.identity != c.Account.Identity}
			if l.deadline == fsm.Never {
				keys[i].Left = fsm.NoTTL
			}
		}
	}
	return keys
}

func (m *swapModel) swap(c *fsm.Command) *fsm.SwapResult {
	for _, p := range c.Swap.Steps {
		if l := m.locks[p.Name]; l != nil && l.deadline <= m.now && c.Swap.Reclaim {
			m.end(p.Name)
		}
	}
	if applied, ok := m.decided[c.Attempt.Seq]; ok {
		return &fsm.SwapResult{Applied: applied, Repeated: true, Keys: m.keys(c)}
	}
	m.decided[c.Attempt.Seq] = false
	for i, k := range m.keys(c) {
		p := c.Swap.Steps[i]
		wrongDeadline := p.Deadline != 0 && p.Deadline != k.Deadline
		changesNative := k.Native && p.Action != fsm.SwapCheck
		if p.Token != k.Token || wrongDeadline || changesNative {
			return &fsm.SwapResult{Keys: m.keys(c)}
		}
	}
	for _, p := range c.Swap.Steps {
		switch l := m.locks[p.Name]; {
		case p.Action == fsm.SwapGrant:
			m.grant(p.Name, swapModelLock{owner: p.Owner, identity: c.Account.Identity}, p.TTL)
		case l != nil && p.Action == fsm.SwapSetTTL:
			l.deadline = m.deadline(p.TTL)
		case l != nil && p.Action == fsm.SwapEnd:
			m.end(p.Name)
		}
	}
	m.decided[c.Attempt.Seq] = true
	return &fsm.SwapResult{Applied: true, Keys: m.keys(c)}
}

// apply executes a command, and returns an error if the machine's result differs.
func (m *swapModel) apply(c *fsm.Command, got fsm.Result) error {
	switch l := m.locks[c.Name]; {
	case c.Kind == fsm.Swap:
		if want := m.swap(c); !reflect.DeepEqual(got.Swap, want) {
			return fmt.Errorf("%+v: got %+v, %v, want %+v", c.Swap, got.Swap, got.Err, want)
		}
	case c.Kind == fsm.Acquire && l == nil:
		m.grant(c.Name, swapModelLock{owner: "owner", native: true}, swapModelTTL)
	case c.Kind == fsm.Acquire:
		m.waiting[c.Name]++
	case l == nil || l.token != c.Token:
	case c.Kind == fsm.Touch && l.native:
		l.deadline = m.deadline(swapModelTTL)
	case c.Kind == fsm.Touch:
		if !errors.Is(got.Err, sema.ErrNotHeld) {
			return fmt.Errorf("renewal of a swap lock: got %v, want ErrNotHeld", got.Err)
		}
	case c.Kind != fsm.Expire:
		m.end(c.Name)
	case l.deadline == c.Deadline && l.deadline <= m.now:
		m.end(c.Name)
	}
	return nil
}

var swapNames = []string{"a", "b", "c", "d", "e"}

// randomCommand returns a command that usually matches the machine's current state.
func randomCommand(rng *rand.Rand, m *fsm.Machine, seq uint64) fsm.Command {
	c := swap()
	c.Attempt = sema.Attempt{Client: clientID(1), Seq: seq, LowestOpen: 1}
	c.Account = &fsm.Account{Identity: []string{"x", "y"}[rng.IntN(8)/7]}
	c.Swap.Reclaim = rng.IntN(4) > 0
	for _, i := range rng.Perm(len(swapNames))[:1+rng.IntN(5)/2] {
		p := grant(swapNames[i], 0, []time.Duration{time.Millisecond, 3 * time.Second, 1000 * time.Hour, fsm.NoTTL}[rng.IntN(4)])
		p.Action = fsm.SwapAction(rng.IntN(4))
		p.Owner = fmt.Sprint(seq)
		if d, held := m.Describe(p.Name, fsm.Wanted{}); held {
			deadline, _ := m.DeadlineOf(p.Name, d.Info.Token)
			p.Token = d.Info.Token
			p.Deadline = deadline.At
		}
		switch rng.IntN(12) {
		case 0:
			p.Token = rng.Uint64N(seq)
			p.Deadline = 0
		case 1:
			p.Deadline = 1
		case 2, 3, 4:
			p.Deadline = 0
		}
		c.Swap.Steps = append(c.Swap.Steps, p)
	}
	switch p, n := c.Swap.Steps[0], rng.IntN(20); {
	case n < 2:
		return waiting(p.Name, 2, seq)
	case n < 8 && p.Token != 0:
		kinds := []fsm.Kind{fsm.Touch, fsm.Release, fsm.ForceRelease, fsm.Expire}
		return fsm.Command{Kind: kinds[rng.IntN(len(kinds))], Name: p.Name, Token: p.Token, Deadline: p.Deadline}
	}
	return c
}

// runSwaps applies random entries, with duplicates, to a machine and to a replica that is often restored from a
// snapshot. change may modify each new command, and check receives each result.
func runSwaps(t *testing.T, seed uint64, budget int,
	change func(*rand.Rand, *fsm.Command), check func(fsm.Time, *fsm.Command, fsm.Result),
) {
	rng := rand.New(rand.NewPCG(seed, 0))
	m := fsm.NewWithEffects(budget)
	replica := fsm.NewWithEffects(budget)
	var now time.Duration
	var swaps []fsm.Command
	for seq := uint64(1); seq < 200; {
		var commands []fsm.Command
		for range 1 + rng.IntN(3) {
			c := randomCommand(rng, m, seq)
			change(rng, &c)
			if seq++; c.Kind == fsm.Swap {
				if swaps = append(swaps, c); rng.IntN(8) == 0 {
					c = swaps[rng.IntN(len(swaps))]
				}
			}
			commands = append(commands, c)
		}
		now += time.Duration(rng.IntN(3)) * time.Second
		entry := entryOf(t, at(now), commands...)
		before := snapshotOf(t, m)
		captured := capture(t, m)
		results := apply(t, m, entry)
		if !bytes.Equal(persist(t, captured), before) {
			t.Fatalf("seed %d: an entry changed an earlier snapshot", seed)
		}
		for i := range commands {
			check(fsm.Time(now), &commands[i], results[i])
		}
		if rng.IntN(3) == 0 {
			replica = fsm.NewWithEffects(budget)
			if err := errors.Join(replica.Restore(readCloser(before)), replica.Examine()); err != nil {
				t.Fatalf("seed %d: %v", seed, err)
			}
		}
		if !reflect.DeepEqual(apply(t, replica, entry), results) || !bytes.Equal(snapshotOf(t, replica), snapshotOf(t, m)) ||
			replica.Counts() != m.Counts() {
			t.Fatalf("seed %d: the replica diverged at %+v", seed, commands)
		}
		if m.Bytes() != m.Recount() {
			t.Fatalf("seed %d: the state has %d bytes, want %d", seed, m.Bytes(), m.Recount())
		}
	}
}

func TestSwapMatchesModel(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	for seed := range uint64(5) {
		model := swapModel{locks: map[string]*swapModelLock{}, waiting: map[string]int{}, decided: map[uint64]bool{}}
		runSwaps(t, seed, fsm.MaxEffects, func(*rand.Rand, *fsm.Command) {}, func(now fsm.Time, c *fsm.Command, r fsm.Result) {
			model.now = now
			if err := model.apply(c, r); err != nil {
				t.Fatalf("seed %d: %v", seed, err)
			}
		})
	}
}

// Next to permits, multi-locks and minimum hold times, and with little budget per entry, a swap ends a native lock
// only after it has expired, and never holds a name together with one.
func TestSwapExcludesLocksWithOptions(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	addOptions := func(rng *rand.Rand, c *fsm.Command) {
		if c.Kind != fsm.Acquire {
			return
		}
		terms := []sema.Terms{{Shared: true}, {Permits: 2}, {AtLeast: 15 * time.Second}, {}}[rng.IntN(4)]
		if other := swapNames[rng.IntN(len(swapNames))]; other != c.Name && rng.IntN(2) == 0 {
			terms.Also = sema.NewParts(sema.Part{Name: other})
		}
		c.Terms = terms.Pointer()
	}
	type nativeLock struct {
		parts    []sema.Part
		deadline fsm.Time
	}
	for seed := range uint64(5) {
		native := map[uint64]*nativeLock{}
		add := func(info sema.Info, deadline fsm.Time) {
			native[info.Token] = &nativeLock{slices.AppendSeq([]sema.Part{{Name: info.Name}}, info.Sharing().Also.All()), deadline}
		}
		runSwaps(t, seed, 1+int(seed), addOptions, func(now fsm.Time, c *fsm.Command, r fsm.Result) {
			for _, e := range effectsOf(r) {
				if e.Granted != nil {
					add(e.Granted.Info, e.Granted.Deadline)
				}
				if l := native[e.Ended]; l != nil && c.Kind == fsm.Swap && l.deadline > now {
					t.Fatalf("seed %d: %+v ended the native lock %+v at %d", seed, c.Swap, l, now)
				}
				delete(native, e.Ended)
			}
			switch l := native[c.Token]; {
			case r.New:
				add(r.Info, r.Deadline)
			case l != nil && r.Err == nil && (c.Kind == fsm.Touch || r.Finished):
				l.deadline = r.Deadline
			case r.Swap != nil:
				for i, k := range r.Swap.Keys {
					for _, l := range native {
						if !k.Native && slices.ContainsFunc(l.parts, func(p sema.Part) bool { return p.Name == c.Swap.Steps[i].Name }) {
							t.Fatalf("seed %d: %+v found %+v despite the native lock %+v", seed, c.Swap, k, l)
						}
					}
				}
			}
		})
	}
}
