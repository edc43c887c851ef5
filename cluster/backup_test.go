package cluster_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/server/backup"
	"github.com/semanode/sema/internal/testutil"
)

func takeBackup(t testing.TB, c *client.Client) []byte {
	t.Helper()
	ctx := testContext(t)
	var file bytes.Buffer
	if err := c.Save(ctx, sema.SaveRequest{}, &file); err != nil {
		t.Fatal(err)
	}
	return file.Bytes()
}

// loadBackup reads a backup into a new state machine.
func loadBackup(t testing.TB, file []byte) (*fsm.Machine, backup.Summary) {
	t.Helper()
	m := fsm.New()
	s, err := cluster.ReadBackup(bytes.NewReader(file), m)
	if err != nil {
		t.Fatal(err)
	}
	return m, s
}

// A backup taken under load is a point-in-time copy, regardless of the node that serves it, of leader
// changes, and of how slowly it is read.
func TestBackupUnderLoadIsConsistent(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 3, nil)
		hist := new(history)
		ctx, stop := context.WithCancel(t.Context())
		var workers sync.WaitGroup
		defer workers.Wait()
		defer stop()
		load := h.client()
		hist.fill(t, load, 1500)
		filled := hist.count()
		for i := range 16 {
			workers.Go(func() { hist.acquireAndRelease(ctx, load.Fork().(sema.Waiter), i) })
		}
		type taken struct {
			file         []byte
			begins, ends int64
		}
		var all []taken
		for round := range 4 {
			hist.awaitCalls(t, filled+300*(round+1))
			b := taken{begins: hist.now()}
			switch round {
			case 0: // A follower forwards the request.
				b.file = takeBackup(t, localClient(t, h.follower()))
			case 1: // The leader changes during the backup.
				handedOver := make(chan struct{})
				leader := h.leader()
				go func() { defer close(handedOver); leader.HandOver() }()
				b.file = takeBackup(t, h.client())
				<-handedOver
			case 2: // The reader is slow, and the leader changes between two chunks.
				b.file = hist.takeBackupSlowly(t, h.leader())
			default:
				b.file = takeBackup(t, h.client())
			}
			b.ends = hist.now()
			all = append(all, b)
		}
		stop()
		workers.Wait()
		for i, b := range all {
			m, s := loadBackup(t, b.file)
			violations, acquires, releases := hist.violations(m, b.begins, b.ends)
			t.Logf("backup %d: %d bytes, index %d, %d locks; of %d calls, it includes %d acquires and %d releases", i, s.Size, s.Header.Facts.Index, s.Header.Facts.Holds, len(hist.ops), acquires, releases)
			if acquires == 0 || releases == 0 {
				t.Errorf("backup %d includes no acquires or no releases", i)
			}
			for _, f := range violations[:min(len(violations), 5)] {
				t.Errorf("backup %d: %s", i, f)
			}
		}
	})
}

// takeBackupSlowly takes a backup from the leader, waits for more client calls before it reads each
// chunk, and transfers leadership partway through.
func (h *history) takeBackupSlowly(t testing.TB, leader *cluster.Node) []byte {
	t.Helper()
	var file bytes.Buffer
	chunks := 0
	err := leader.Backend().Save(t.Context(), sema.SaveRequest{}, writerFunc(func(p []byte) (int, error) {
		if chunks++; chunks == 4 {
			leader.HandOver()
		}
		h.awaitCalls(t, h.count()+50)
		return file.Write(p)
	}))
	if err != nil || chunks < 6 {
		t.Fatalf("got %d chunks and error %v, want at least 6 chunks", chunks, err)
	}
	return file.Bytes()
}

// A leader without a quorum rejects a backup request, because a newer leader may have acknowledged more
// writes. It still serves a stale backup.
func TestBackupRequiresQuorum(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 3, nil)
		leader := h.leader()
		acquire(t, leader, "job", "alice", time.Hour)
		for id := range h.nodes {
			if id != leader.ID() {
				h.kill(id)
			}
		}
		c := localClient(t, leader)
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		var file bytes.Buffer
		if err := c.Save(ctx, sema.SaveRequest{}, &file); err == nil || file.Len() > 0 {
			t.Fatalf("backup without a quorum: got %d bytes and error %v, want only an error", file.Len(), err)
		}
		if err := c.Save(t.Context(), sema.SaveRequest{Stale: true}, &file); err != nil {
			t.Fatal(err)
		}
		m, s := loadBackup(t, file.Bytes())
		if !m.Look("job").Held || s.Header.Source != backup.Stale || len(s.Header.Members) != 3 {
			t.Errorf("stale backup lacks the lock or has the wrong header: %+v", s.Header)
		}
	})
}

// The snapshot of the restarted node lacks the lock "held".
func TestStaleBackupRequiresAnAppliedLog(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := restartInOutage(t)
		for name, c := range map[string]*client.Client{"remote": h.client(), "in-process": localClient(t, h.nodes["n1"])} {
			var file bytes.Buffer
			err := c.Save(testContext(t), sema.SaveRequest{Stale: true}, &file)
			if !errors.Is(err, sema.ErrOverloaded) || !strings.Contains(err.Error(), "--data-dir") || file.Len() > 0 {
				t.Errorf("%s: got %d bytes and error %v, want only an error that names the fix", name, file.Len(), err)
			}
		}

		h.start("n2")
		testutil.Must(t, h.nodes["n1"].WaitReady(testContext(t)))
		var file bytes.Buffer
		testutil.Must(t, localClient(t, h.nodes["n1"]).Save(testContext(t), sema.SaveRequest{Stale: true}, &file))
		if m, _ := loadBackup(t, file.Bytes()); !m.Look("held").Held {
			t.Error("the stale backup lacks the lock")
		}
	})
}

// A node rejects a backup request while another backup is in progress. A failed write ends a backup and
// allows the next one.
func TestConcurrentBackupIsRejected(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 1, nil)
		node := h.leader()
		saver := node.Backend()
		begun := make(chan struct{})
		proceed := make(chan struct{})
		full := errors.New("no space left on device")
		var once sync.Once
		ended := make(chan error, 1)
		go func() {
			ended <- saver.Save(context.Background(), sema.SaveRequest{}, writerFunc(func([]byte) (int, error) {
				once.Do(func() { close(begun); <-proceed })
				return 0, full
			}))
		}()
		<-begun
		c := h.client()
		err := c.Save(t.Context(), sema.SaveRequest{}, io.Discard)
		if !errors.Is(err, sema.ErrOverloaded) || !strings.Contains(err.Error(), "is in progress") {
			t.Errorf("concurrent backup: got %v, want ErrOverloaded", err)
		}
		acquire(t, node, "meanwhile", "alice", time.Second) // a backup does not block other requests
		close(proceed)
		if err := <-ended; !errors.Is(err, full) {
			t.Errorf("local backup: got %v, want the writer's error", err)
		}
		if err := c.Save(t.Context(), sema.SaveRequest{}, writerFunc(func([]byte) (int, error) { return 0, full })); !errors.Is(err, full) {
			t.Errorf("remote backup: got %v, want the writer's error", err)
		}
		testutil.Eventually(t, "another backup succeeds", func() error {
			return c.Save(t.Context(), sema.SaveRequest{}, io.Discard)
		})
	})
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }
