package fsm_test

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fence"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/fsm/internal/logv1"
	"github.com/semanode/sema/internal/testutil"
)

// maxFenceIDs is the length of the longest fence that released resources accept.
const maxFenceIDs = 101

// machineAt returns an empty machine at the given feature level.
func machineAt(tb testing.TB, level int) *fsm.Machine {
	m := fsm.New()
	apply(tb, m, entryOf(tb, at(0), fsm.Mark(level)))
	return m
}

// A pool drives one semaphore and checks each fence against a model. Every holder writes to a
// resource as soon as it is granted the lock, which is the order that rejects the most writers.
type pool struct {
	t       *testing.T
	machine *fsm.Machine
	replica *fsm.Machine // restored from a snapshot of machine, or nil
	clock   time.Duration
	clients int
	current []*poolHolder // in token order
	past    []*poolHolder // those that the resource has not rejected yet
	stored  string        // the resource's fence
}

type poolHolder struct {
	token, id uint64
	fence     string
	crowded   bool // it held the lock while there were more than maxFenceIDs holders

	// The holder must be rejected after two turnovers. The current one is complete when no holder
	// with a token up to turnoverEnd is left.
	turnovers   int
	turnoverEnd uint64
}

func newPool(t *testing.T, level int) *pool { return &pool{t: t, machine: machineAt(t, level)} }

func (p *pool) apply(c fsm.Command) fsm.Result {
	p.t.Helper()
	entry := entryOf(p.t, at(p.clock), c)
	r := apply(p.t, p.machine, entry)[0]
	if r.Err != nil && c.Kind != fsm.Query {
		p.t.Fatalf("%+v: %v", c, r.Err)
	}
	if p.replica != nil {
		if got := apply(p.t, p.replica, entry)[0]; got.Info != r.Info || p.replica.Bytes() != p.machine.Bytes() {
			p.t.Fatalf("the restored replica returns %+v and uses %d bytes, want %+v and %d", got.Info, p.replica.Bytes(), r.Info, p.machine.Bytes())
		}
	}
	return r
}

// wantFence is the model of the rule.
func (p *pool) wantFence(token uint64) []uint64 {
	var ids []uint64
	for _, h := range p.current {
		ids = append(ids, h.id)
	}
	slices.Sort(ids)
	if ids = slices.Compact(ids); p.machine.Level() < fsm.LevelFences && len(p.current) >= maxFenceIDs {
		return ids[:1]
	}
	if len(ids) < maxFenceIDs {
		ids = append(ids, token)
	}
	slices.Reverse(ids)
	return ids
}

func (p *pool) grant(terms sema.Terms) *poolHolder {
	p.t.Helper()
	p.clients++
	info := p.apply(withTerms(terms, "pool", p.clients, false)).Info
	want := p.wantFence(info.Token)
	if info.Status != sema.Acquired || info.Fence() != text(want) {
		p.t.Fatalf("got %v with fence %s, want fence %s", info.Status, info.Fence(), text(want))
	}
	granted := &poolHolder{token: info.Token, id: want[0], fence: info.Fence(), turnoverEnd: info.Token}
	p.current = append(p.current, granted)
	var err error
	if p.stored, err = fence.Admit(p.stored, granted.fence); err != nil {
		p.t.Fatalf("new holder %d is rejected: %v", granted.token, err)
	}
	// This is the comparison of fence.Admit, which is too slow to call for every holder.
	stored := numbers(p.t, p.stored)
	admitted := func(h *poolHolder) bool { return h.id >= stored[0] || slices.Contains(stored, h.id) }
	for _, h := range p.current {
		if h.crowded = h.crowded || len(p.current) > maxFenceIDs; !admitted(h) {
			p.t.Fatalf("current holder %d with fence %s is rejected by %s", h.token, h.fence, p.stored)
		}
	}
	p.past = slices.DeleteFunc(p.past, func(h *poolHolder) bool { return !admitted(h) })
	for _, h := range p.past {
		if !h.crowded || h.turnovers >= 2 {
			p.t.Fatalf("past holder %d (crowded: %v) can write after %d turnovers", h.token, h.crowded, h.turnovers)
		}
	}
	return granted
}

// end releases or revokes the i-th oldest holder.
func (p *pool) end(i int, kind fsm.Kind) {
	p.t.Helper()
	ended := p.current[i]
	p.apply(fsm.Command{Kind: kind, Name: "pool", Token: ended.token})
	p.current = slices.Delete(p.current, i, i+1)
	p.past = append(p.past, ended)
	if i > 0 || p.machine.Level() < fsm.LevelFences {
		return
	}
	for _, h := range slices.Concat(p.current, p.past) {
		switch {
		case len(p.current) == 0:
			h.turnovers = 2
		case p.current[0].token > h.turnoverEnd:
			h.turnovers++
			h.turnoverEnd = p.current[len(p.current)-1].token
		}
	}
}

// upgrade raises the feature level. For earlier holders, turnovers count from here.
func (p *pool) upgrade() {
	p.apply(fsm.Mark(fsm.LevelFences))
	for _, h := range slices.Concat(p.current, p.past) {
		h.turnoverEnd = uint64(p.clients)
	}
}

// snapshot checks the memory accounting and the previous replica's state, and restores a new replica.
func (p *pool) snapshot() {
	p.t.Helper()
	snapshot := snapshotOf(p.t, p.machine)
	if p.replica != nil && !bytes.Equal(snapshot, snapshotOf(p.t, p.replica)) {
		p.t.Fatal("the restored replica has diverged")
	}
	if got, want := p.machine.Bytes(), p.machine.Recount(); got != want {
		p.t.Fatalf("the state reports %d bytes, want %d", got, want)
	}
	if err := fsm.CheckSnapshotAt(bytes.NewReader(snapshot), p.machine.Level()); err != nil {
		p.t.Fatal(err)
	}
	p.replica = restore(p.t, snapshot)
}

func TestFencesMatchModel(t *testing.T) {
	expensive(t)
	t.Parallel()
	for seed := range testutil.Scale[uint64](2, 12) {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			const steps = 2500
			random := rand.New(rand.NewPCG(seed, 0))
			p := newPool(t, fsm.LevelTerms)
			upgradeAt := int(seed%2) * random.IntN(steps/2)
			var size, longLived, order int
			for step := range steps {
				if step == upgradeAt {
					p.upgrade()
				}
				if step%500 == 0 {
					size = []int{3, 100, 101, 102, 103, 110, 150, 300}[random.IntN(8)]
					longLived = []int{0, 0, 0, 1, 99, 101}[random.IntN(6)]
					order = random.IntN(4)
				}
				if random.IntN(200) == 0 {
					p.snapshot()
				}
				p.clock += time.Millisecond
				if n := len(p.current); n < size && (n == 0 || random.IntN(10) > 0) {
					terms := sema.Terms{Shared: true}
					if random.IntN(2) == 0 {
						terms = sema.Terms{Permits: sema.MaxPermits, Weight: 1 + random.IntN(5)}
					}
					if random.IntN(4) == 0 {
						terms.AtLeast = time.Second
					}
					p.grant(terms)
					continue
				}
				first, last := min(longLived, len(p.current)-1), len(p.current)-1
				i := []int{first, first, last, first + random.IntN(last-first+1)}[order]
				p.end(i, []fsm.Kind{fsm.Release, fsm.Release, fsm.ForceRelease}[random.IntN(3)])
			}
			p.snapshot()
		})
	}
}

// The documented limit is exact: 99 long-lived holders leave two IDs to alternate, and 100 do not.
func TestLongLivedHoldersLimitFencing(t *testing.T) {
	t.Parallel()
	for longLived, want := range map[int]error{99: fence.ErrStale, 100: nil} {
		p := newPool(t, fsm.Level)
		for range longLived + 10 {
			p.grant(sema.Terms{Shared: true})
		}
		past := p.current[len(p.current)-1]
		for range 30 {
			p.end(longLived, fsm.Release)
			p.grant(sema.Terms{Shared: true})
		}
		if _, err := fence.Admit(p.stored, past.fence); !errors.Is(err, want) {
			t.Errorf("with %d long-lived holders, a past holder's write returns %v, want %v", longLived, err, want)
		}
	}
}

// Until the level is raised, this build must compute the same fences and snapshots as released
// builds. The digest comes from running this test at commit aff331e.
func TestFencesAtLevel3MatchRelease(t *testing.T) {
	expensive(t)
	t.Parallel()
	m := fsm.New()
	digest := sha256.New()
	random := rand.NewPCG(1, 2)
	var tokens []uint64
	for step := range 3000 {
		if size := []int{150, 90, 103}[step/500%3]; len(tokens) < size {
			terms := sema.Terms{Shared: true, AtLeast: time.Duration(step%3) * time.Second}
			info := apply(t, m, entryOf(t, at(0), withTerms(terms, "pool", step, false)))[0].Info
			tokens = append(tokens, info.Token)
			fmt.Fprintln(digest, info.Fence())
			continue
		}
		i := int(random.Uint64() % uint64(len(tokens)))
		apply(t, m, entryOf(t, at(0), fsm.Command{Kind: fsm.Release, Name: "pool", Token: tokens[i]}))
		tokens = slices.Delete(tokens, i, i+1)
	}
	digest.Write(snapshotOf(t, m))
	if got, want := fmt.Sprintf("%x", digest.Sum(nil)[:12]), "6b9639d8ece72da12adfa2f1"; got != want {
		t.Errorf("digest is %s, want %s", got, want)
	}
}

// A large pool stores its long fence once, in memory and in snapshots.
func TestSharedFenceIsStoredOnce(t *testing.T) {
	expensive(t)
	const readers = 3000
	measure := func(level int) (sizes [4]float64) {
		heap() // pools are freed by the second collection
		before := heap()
		m := machineAt(t, level)
		fill(t, m, readers, func(i int) fsm.Command { return withTerms(sema.Terms{Shared: true}, "a", i, false) })
		heap()
		sizes[0] = float64(heap() - before)
		sizes[1] = float64(m.Bytes())
		snapshot := snapshotOf(t, m)
		before = heap()
		restored := restore(t, snapshot)
		sizes[2] = float64(heap() - before)
		sizes[3] = float64(len(snapshot))
		runtime.KeepAlive([]any{m, restored, snapshot})
		return sizes
	}
	short := measure(fsm.LevelTerms)
	long := measure(fsm.LevelFences)
	for i, what := range []string{"heap", "reported size", "heap after a restore", "snapshot"} {
		t.Logf("%s: %.0f bytes per holder, and %.0f with one-number fences", what, long[i]/readers, short[i]/readers)
		if long[i] > 1.25*short[i] {
			t.Errorf("%s is too large", what)
		}
	}
}

func TestRestoreRejectsInvalidFences(t *testing.T) {
	t.Parallel()
	p := newPool(t, fsm.Level)
	for range maxFenceIDs + 3 {
		p.grant(sema.Terms{Shared: true})
	}
	for name, corrupt := range map[string]func(holds []*logv1.Hold){
		"first fence omitted":  func(h []*logv1.Hold) { h[0].Beside.Fence = nil },
		"shared fence omitted": func(h []*logv1.Hold) { h[101].Beside.Fence = nil },
		"shared fence twice":   func(h []*logv1.Hold) { h[102].Beside.Fence = h[101].Beside.Fence },
		"too many IDs":         func(h []*logv1.Hold) { h[103].Beside.Fence = []uint64{h[103].Token} },
		"ID above the token":   func(h []*logv1.Hold) { h[0].Beside.Fence = []uint64{2} },
		"zero":                 func(h []*logv1.Hold) { h[1].Beside.Fence = []uint64{2, 0} },
	} {
		snapshot := decodeSnapshot(t, snapshotOf(t, p.machine))
		var holds []*logv1.Hold
		for _, s := range snapshot.Semaphores {
			holds = append(holds, s.Holders...)
		}
		restore(t, snapshotFile(t, snapshot))
		corrupt(holds)
		if err := fsm.New().Restore(io.NopCloser(bytes.NewReader(snapshotFile(t, snapshot)))); !errors.Is(err, fsm.ErrMalformed) {
			t.Errorf("%s: got %v, want ErrMalformed", name, err)
		}
	}
}

func numbers(t *testing.T, fence string) (all []uint64) {
	t.Helper()
	for text := range strings.SplitSeq(fence, ",") {
		n, err := strconv.ParseUint(text, 10, 64)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, n)
	}
	return all
}
