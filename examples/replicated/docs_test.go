package main

import (
	"context"
	"errors"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/go-co-op/gocron/v2"
	"github.com/google/uuid"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/network/loopback"
	"github.com/semanode/sema/internal/testutil"
)

// locker is the gocron.Locker that docs/go.md shows.
type locker struct {
	client *client.Client
	period time.Duration
}

func (l locker) Lock(ctx context.Context, job string) (gocron.Lock, error) {
	ctx, cancel := context.WithTimeout(ctx, l.period/20)
	defer cancel()
	lock, err := l.client.TryLock(ctx, "jobs/"+job, client.LockOptions{AtLeast: l.period * 95 / 100})
	if err != nil {
		return nil, err
	}
	return lock, nil
}

func TestLockerSkipsSecondRunOfPeriod(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	addr := loopback.FreeAddr()
	node, err := cluster.Open(t.Context(), cluster.Config{
		ID: "n1", DataDir: t.TempDir(), RaftAddr: addr, Peers: []cluster.Peer{{ID: "n1", Addr: addr}},
	})
	must(err)
	defer node.Close()
	must(node.WaitReady(t.Context()))

	for _, want := range []error{nil, sema.ErrHeld} {
		c := node.Client()
		defer c.Close()
		scheduler, err := gocron.NewScheduler(gocron.WithDistributedLocker(locker{c, time.Hour}), gocron.WithStopTimeout(testutil.Timeout))
		must(err)
		result := make(chan error, 1)
		_, err = scheduler.NewJob(gocron.DurationJob(time.Hour), gocron.NewTask(func() { result <- nil }),
			gocron.WithName("report"), gocron.WithStartAt(gocron.WithStartImmediately()),
			gocron.WithEventListeners(gocron.AfterLockError(func(_ uuid.UUID, _ string, err error) { result <- err })))
		must(err)
		scheduler.Start()
		if got := testutil.Receive(t, "the job's result", result); !errors.Is(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
		must(scheduler.Shutdown()) // waits for Unlock
	}
}

// The code blocks on elections and embedding in docs/go.md are excerpts of this module, apart from indentation.
func TestGoGuideShowsThisCode(t *testing.T) {
	read := func(path string) string {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		return strings.ReplaceAll(string(text), "\t", "")
	}
	source := read("main.go") + read("docs_test.go")
	_, sections, _ := strings.Cut(read("../../docs/go.md"), "\n## Elections and schedulers\n")
	blocks := regexp.MustCompile("(?s)```go\n(.*?)```").FindAllStringSubmatch(sections, -1)
	if len(blocks) == 0 {
		t.Fatal("found no code blocks")
	}
	for _, block := range blocks {
		if !strings.Contains(source, block[1]) {
			t.Errorf("this module does not contain this excerpt from docs/go.md:\n%s", block[1])
		}
	}
}
