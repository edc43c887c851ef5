package chaoscmd

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/cmd/semanode/internal/output"
	"github.com/semanode/sema/internal/testutil"
)

// workUntilResumed is a worker whose section cannot end before it has been paused, so no pause can come too late. It
// reports its pid on a pipe, and then the end of its section, with whether the other worker was stopped at that time.
func workUntilResumed(dir string) {
	check := func(err error) {
		if err != nil {
			log.Fatal(err)
		}
	}
	resumed := make(chan os.Signal, 1)
	signal.Notify(resumed, syscall.SIGCONT)
	events, err := os.OpenFile(filepath.Join(dir, "events"), os.O_WRONLY, 0)
	check(err)
	peers, err := os.Open(filepath.Join(dir, os.Getenv("SEMA_WORKER")))
	check(err)
	fmt.Fprintln(events, os.Getenv("SEMA_WORKER"), os.Getpid())
	var peer int
	_, err = fmt.Fscanln(peers, &peer)
	check(err)
	c, err := client.New(client.Config{Endpoints: client.EndpointsFromEnv()})
	check(err)
	role := map[string]string{"1": "old holder", "2": "successor"}[os.Getenv("SEMA_WORKER")]
	go func() {
		for role == "successor" {
			if _, err := c.Get(context.Background(), "job"); err == nil {
				break
			}
			time.Sleep(pollInterval)
		}
		_, _ = c.Lock(context.Background(), "job", client.LockOptions{Timeout: 12 * time.Second}) // a pause may make it fail
	}()
	<-resumed
	// A peer with a pending SIGSTOP is runnable until it gets a CPU. This loop must not sleep, because the successor is
	// resumed once the old holder is idle.
	state := "R"
	for state == "R" || state == "D" {
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", peer))
		check(err)
		_, rest, _ := strings.Cut(string(stat), ") ")
		state = rest[:1]
	}
	fmt.Fprintf(events, "%s, peer stopped: %t\n", role, state == "T")
	time.Sleep(time.Hour)
}

func TestOldHolderRunsWhileSuccessorIsPaused(t *testing.T) {
	t.Parallel()
	testutil.Long(t)
	dir := t.TempDir()
	pipes := map[string]*os.File{}
	for _, name := range []string{"events", "1", "2"} {
		testutil.Must(t, syscall.Mkfifo(filepath.Join(dir, name), 0o600))
		pipe, err := os.OpenFile(filepath.Join(dir, name), os.O_RDWR, 0)
		testutil.Must(t, err)
		defer pipe.Close()
		pipes[name] = pipe
	}
	ctx, cancel := context.WithCancel(t.Context())
	var out testutil.Buffer
	done := make(chan error)
	go func() {
		o := options{command: []string{os.Args[0], "work-until-resumed", dir}, workers: 2, duration: 2 * time.Minute, faults: []string{"pause"}, seed: 1}
		err := execute(ctx, o, output.Printer{W: &out}, &out)
		pipes["events"].Close()
		done <- err
	}()
	defer func() { cancel(); t.Log(<-done, &out) }()

	events := bufio.NewScanner(pipes["events"])
	next := func() string {
		if !events.Scan() {
			t.Fatal("the run has ended")
		}
		return events.Text()
	}
	for range 2 {
		worker, pid, _ := strings.Cut(next(), " ")
		fmt.Fprintln(pipes[map[string]string{"1": "2", "2": "1"}[worker]], pid)
	}
	for _, want := range []string{"old holder, peer stopped: true", "successor"} {
		if got := next(); !strings.HasPrefix(got, want) {
			t.Fatalf("%q was resumed, want %q", got, want)
		}
	}
}
