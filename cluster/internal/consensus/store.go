package consensus

import (
	"errors"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/semanode/sema/internal/host"
	"github.com/semanode/sema/internal/telemetry/histogram"
)

// CurrentTermKey is where raft keeps the current term. KeyNotFound is the text of the error for a missing key: raft
// compares the text.
const (
	CurrentTermKey = "CurrentTerm"
	KeyNotFound    = "not found"
)

// Store is the disk as raft sees it. It ends the node at the first operation that fails or takes longer than the
// timeout. Raft by itself would go on in ways that are not safe: a follower that has removed entries and could not
// append the new ones has a wrong idea of where its log ends. Or it would panic, as when a term cannot be written.
// And a leader whose disk hangs would go on leading, and answer nobody (hashicorp/raft issue 503).
type Store struct {
	cfg StoreConfig
	// failed is the error of the first write that failed. Nothing is written after it: a disk that has failed to sync
	// cannot be trusted when it reports success later.
	failed atomic.Pointer[error]
	// running is closed once raft runs. From then on operations are called by raft's own goroutines, which
	// checkOrExit may end.
	running chan struct{}
	slow    atomic.Int64 // how many operations under way have taken a tenth of the timeout or more
	idle    sync.Pool    // operations that can be reused
	health  diskHealth
}

// StoreConfig is what a [Store] needs.
type StoreConfig struct {
	Disk  host.Disk
	Clock host.Clock
	// Timeout is how long an operation may take before the node ends.
	Timeout time.Duration
	// SlowWrite is how long a write may take at most if the disk is to be quick enough for a leader.
	SlowWrite time.Duration
	// Fail ends the node. It must not wait, and is called again for later errors.
	Fail func(error)
	// OnSlow, if set, is called when an operation has taken a tenth of the timeout, and again when that has ended. It
	// must not block.
	OnSlow func(operation string, ended bool)
	Logger hclog.Logger
	// LogWrites and TermWrites, if set, record how long each write took, in nanoseconds.
	LogWrites, TermWrites *histogram.Histogram
}

var (
	_ raft.LogStore          = (*Store)(nil)
	_ raft.MonotonicLogStore = (*Store)(nil)
	_ raft.StableStore       = (*Store)(nil)
)

// NewStore returns a store.
func NewStore(cfg StoreConfig) *Store {
	return &Store{cfg: cfg, running: make(chan struct{}), health: diskHealth{slowed: make(chan struct{}, 1)}}
}

// operation is a disk operation under way. Its time is counted in ticks of a tenth of the timeout. While the process
// or its machine is stopped, nothing ticks, so a pause is not taken for a disk that hangs. Operations are reused
// together with their timers, because there is one for each entry.
type operation struct {
	store *Store
	timer *time.Timer

	mu      sync.Mutex // guards what follows
	name    string
	left    int // ticks until the timeout
	stopped bool
	slow    bool // whether Store.slow counts it
}

// ticksPerTimeout is how many ticks of a watchdog make its timeout.
const ticksPerTimeout = 10

// SlowAfter is how long an operation has to take to count as slow.
func (s *Store) SlowAfter() time.Duration { return s.cfg.Timeout / ticksPerTimeout }

// SlowOperations returns how many slow operations are under way.
func (s *Store) SlowOperations() int { return int(s.slow.Load()) }

// watch begins to time an operation. The caller has to call stop when the operation has ended.
func (s *Store) watch(name string) *operation {
	if op, ok := s.idle.Get().(*operation); ok {
		op.mu.Lock()
		defer op.mu.Unlock()
		op.name, op.left, op.stopped = name, ticksPerTimeout, false
		op.timer.Reset(s.SlowAfter())
		return op
	}
	op := &operation{store: s, name: name, left: ticksPerTimeout}
	op.mu.Lock()
	defer op.mu.Unlock()
	op.timer = time.AfterFunc(s.SlowAfter(), op.tick)
	return op
}

func (op *operation) tick() {
	cfg := &op.store.cfg
	cfg.Clock.Monotonic() // a simulated machine that is stopped makes whoever reads its clock wait
	op.mu.Lock()
	op.left--
	timedOut := !op.stopped && op.left <= 0
	if !op.stopped && op.left > 0 {
		op.timer.Reset(op.store.SlowAfter())
	}
	name, slow := op.name, !op.stopped && !op.slow
	if slow {
		op.slow = true
		op.store.slow.Add(1)
	}
	op.mu.Unlock()
	if slow && cfg.OnSlow != nil {
		cfg.OnSlow(name, false)
	}
	if timedOut {
		cfg.Fail(fmt.Errorf("disk stalled: %s has taken longer than %v: check the disk, then restart the node", name, cfg.Timeout))
	}
}

// stop ends the timing of an operation. If the timer has just fired, its tick may still come, and would count for the
// next operation. So the operation is not reused then.
func (op *operation) stop() {
	op.mu.Lock()
	op.stopped = true
	reusable := op.timer.Stop()
	name, slow := op.name, op.slow
	if slow {
		op.slow = false
		op.store.slow.Add(-1)
	}
	op.mu.Unlock()
	if onSlow := op.store.cfg.OnSlow; slow && onSlow != nil {
		onSlow(name, true)
	}
	if reusable {
		op.store.idle.Put(op)
	}
}

// IsMonotonic makes raft remove the old log when it installs a snapshot. Otherwise the log would keep entries from
// before a gap. Some of them may never have been committed, and the node could send them to others as if they had.
func (s *Store) IsMonotonic() bool { return true }

// ForgetHalfBootstrap undoes a bootstrap that was interrupted. Raft writes the term before the founding membership,
// and would conclude from the term that there is a log. Call it only for a node that has never run.
func (s *Store) ForgetHalfBootstrap() error {
	last, err := s.LastIndex()
	if err != nil || last > 0 {
		return err
	}
	return s.SetUint64([]byte(CurrentTermKey), 0)
}

// Err returns the error after which nothing is written any more, or nil.
func (s *Store) Err() error {
	if err := s.failed.Load(); err != nil {
		return *err
	}
	return nil
}

// check ends the node if an operation failed.
func (s *Store) check(op string, err error) error {
	if err == nil {
		return nil
	}
	err = fmt.Errorf("disk failed: %s: %w", op, err)
	if !s.failed.CompareAndSwap(nil, &err) {
		err = *s.failed.Load()
	}
	s.cfg.Fail(err)
	return err
}

// checkOrExit is check for operations whose failure would make raft panic. Instead, it ends the goroutine of raft
// that called it, whose deferred functions run. The node is ending anyway.
func (s *Store) checkOrExit(op string, err error) error {
	err = s.check(op, err)
	if err != nil {
		select {
		case <-s.running:
			runtime.Goexit()
		default:
		}
	}
	return err
}

// FirstIndex implements [raft.LogStore], as do the four methods below.
func (s *Store) FirstIndex() (uint64, error) {
	defer s.watch("reading the log's first index").stop()
	return s.cfg.Disk.FirstIndex()
}

func (s *Store) LastIndex() (uint64, error) {
	defer s.watch("reading the log's last index").stop()
	return s.cfg.Disk.LastIndex()
}

func (s *Store) GetLog(index uint64, entry *raft.Log) error {
	defer s.watch("reading the log").stop()
	err := s.cfg.Disk.GetLog(index, entry)
	if err == nil || errors.Is(err, raft.ErrLogNotFound) {
		return err
	}
	return s.checkOrExit(fmt.Sprintf("reading log entry %d", index), err)
}

func (s *Store) StoreLog(entry *raft.Log) error { return s.StoreLogs([]*raft.Log{entry}) }

func (s *Store) StoreLogs(entries []*raft.Log) error {
	defer s.watch("writing the log").stop()
	if err := s.Err(); err != nil {
		return err
	}
	return s.check("writing the log", s.timed(s.cfg.LogWrites, func() error { return s.cfg.Disk.StoreLogs(entries) }))
}

func (s *Store) DeleteRange(from, to uint64) error {
	defer s.watch("truncating the log").stop()
	if err := s.Err(); err != nil {
		return err
	}
	return s.check("truncating the log", s.cfg.Disk.DeleteRange(from, to))
}

// Set implements [raft.StableStore], as do the methods below.
func (s *Store) Set(key, value []byte) error {
	defer s.watch("writing the vote").stop()
	if err := s.Err(); err != nil {
		return err
	}
	return s.check("writing the vote", s.timed(s.cfg.TermWrites, func() error { return s.cfg.Disk.Set(key, value) }))
}

func (s *Store) Get(key []byte) ([]byte, error) {
	defer s.watch("reading the vote").stop()
	return s.cfg.Disk.Get(key)
}

func (s *Store) SetUint64(key []byte, value uint64) error {
	defer s.watch("writing the term").stop()
	err := s.Err()
	if err == nil {
		err = s.timed(s.cfg.TermWrites, func() error { return s.cfg.Disk.SetUint64(key, value) })
	}
	return s.checkOrExit("writing the term", err)
}

func (s *Store) GetUint64(key []byte) (uint64, error) {
	defer s.watch("reading the term").stop()
	return s.cfg.Disk.GetUint64(key)
}
