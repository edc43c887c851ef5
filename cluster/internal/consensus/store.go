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

	"github.com/semanode/sema/internal/lib/telemetry/histogram"
	"github.com/semanode/sema/internal/server/host"
)

// CurrentTermKey is where raft keeps the current term. KeyNotFound is the text of the error for a missing key: raft
// compares the text.
const (
	CurrentTermKey = "CurrentTerm"
	KeyNotFound    = "not found"
)

// Store wraps the disk for raft. It stops the node at the first operation that fails or exceeds the
// timeout. Raft handles such failures unsafely. A follower that truncates its log and then fails to
// append keeps a wrong last index. A failure to write the term causes a panic. A leader whose disk
// hangs keeps its leadership but serves no requests (hashicorp/raft issue 503).
//
// [StoreConfig.KeepWaiting] can extend the timeout, and time during which the process is paused does not
// count toward it. A node that stops closes its connections first, because its heartbeats would prevent an
// election. While its disk hangs, it forwards requests to any new leader and reports its own pending ones
// as "outcome unknown".
type Store struct {
	cfg StoreConfig
	// failed is the error of the first write that failed. Nothing is written after it: a disk that has failed to sync
	// cannot be trusted when it reports success later.
	failed atomic.Pointer[error]
	// running is closed once raft runs. From then on operations are called by raft's own goroutines, which
	// checkOrExit may end.
	running chan struct{}
	slow    atomic.Int64 // number of operations in progress for a tenth of the timeout or longer
	idle    sync.Pool    // operations that can be reused
	health  diskHealth
}

// StoreConfig configures a [Store].
type StoreConfig struct {
	Disk  host.Disk
	Clock host.Clock
	// Timeout is how long an operation may take before the node is stopped.
	Timeout time.Duration
	// KeepWaiting, if set, is called each time an operation has taken another timeout. While it returns true, the
	// node is not stopped, for at most maxTimeouts. It may block briefly, and may be called concurrently.
	KeepWaiting func() bool
	// SlowWrite is the longest write latency that is acceptable for a leader.
	SlowWrite time.Duration
	// Fail stops the node. It must not block, and is called again for later errors.
	Fail func(error)
	// OnSlow, if set, is called when an operation has taken a tenth of the timeout, and again when it
	// returns. It must not block.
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
	return &Store{cfg: cfg, running: make(chan struct{}),
		health: diskHealth{slowed: make(chan struct{}, 1), doubted: make(chan struct{}, 1)}}
}

// IsMonotonic makes raft remove the old log when it installs a snapshot. Otherwise the log would keep entries from
// before a gap. Some of them may never have been committed, and the node could send them to others as if they had.
func (s *Store) IsMonotonic() bool { return true }

// ForgetHalfBootstrap undoes an interrupted bootstrap. Raft writes the term before the initial
// membership, and would conclude from the term that there is a log. Call it only for a node that has
// never run.
func (s *Store) ForgetHalfBootstrap() error {
	last, err := s.LastIndex()
	if err != nil || last > 0 {
		return err
	}
	return s.SetUint64([]byte(CurrentTermKey), 0)
}

// Err returns the error that disabled writes, or nil.
func (s *Store) Err() error {
	if err := s.failed.Load(); err != nil {
		return *err
	}
	return nil
}

// check stops the node if an operation failed.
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

// checkOrExit is like check, for operations whose failure would make raft panic. It terminates the
// calling raft goroutine instead, which runs its deferred functions. The node is shutting down anyway.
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
