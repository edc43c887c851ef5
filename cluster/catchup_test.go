package cluster_test

import (
	"bufio"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"runtime/debug"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/transport"
)

// If nodeEnv is set, the test binary runs a node until it is killed. The value is the configuration as
// JSON.
const nodeEnv = "SEMA_TEST_NODE"

func TestMain(m *testing.M) {
	if config := os.Getenv(nodeEnv); config != "" {
		runNode(config)
	}
	if what := os.Getenv(convertEnv); what != "" {
		runConvert(what)
	}
	// Tests that use real files or sockets mostly wait, so run more of them at once. The -parallel flag
	// is parsed later and overrides this.
	debug.SetGCPercent(400) // The tests start hundreds of nodes, each with large buffers.
	testsPerCPU := 4
	if testutil.RaceEnabled {
		testsPerCPU = 2
	}
	if err := flag.Set("test.parallel", strconv.Itoa(testsPerCPU*runtime.GOMAXPROCS(0))); err != nil {
		panic(err)
	}
	os.Exit(m.Run())
}

func runNode(config string) {
	var cfg cluster.Config
	if err := json.Unmarshal([]byte(config), &cfg); err != nil {
		panic(err)
	}
	cfg.Logger = hclog.New(&hclog.LoggerOptions{Output: os.Stderr, Level: hclog.Info})
	setFailpoints()
	node, err := cluster.Open(context.Background(), cfg)
	if err != nil {
		panic(err)
	}
	fmt.Println("ready")
	<-node.Done()
	panic(node.Err())
}

// setFailpoints is replaced in builds with the failpoint tag.
var setFailpoints = func() {}

// startProcess starts a node in a child process and waits until it is open.
func (h *harness) startProcess(id string) *exec.Cmd {
	h.t.Helper()
	cmd, err := h.tryStartProcess(id)
	if err != nil {
		h.t.Fatal(err)
	}
	return cmd
}

func (h *harness) tryStartProcess(id string) (*exec.Cmd, error) {
	cfg := h.cfgs[id]
	cfg.Logger = nil
	config, err := json.Marshal(cfg)
	if err != nil {
		return nil, err
	}
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), nodeEnv+"="+string(config))
	cmd.Stderr = h.logs
	out, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	h.t.Cleanup(func() { h.sigkill(cmd) })
	if line, err := bufio.NewReader(out).ReadString('\n'); line != "ready\n" {
		h.sigkill(cmd)
		return nil, fmt.Errorf("process of %s: %q, %w", id, line, err)
	}
	return cmd, nil
}

// sigkill kills the process and waits for it. It is idempotent.
func (h *harness) sigkill(cmd *exec.Cmd) {
	if cmd.ProcessState != nil {
		return
	}
	_ = cmd.Process.Kill() // fails if the process has already exited
	_ = cmd.Wait()         // reports the signal
}

// A follower's process is killed and misses entries that the other nodes then compact away. After a
// restart it must install a snapshot. This test uses real sockets and files.
func TestLaggingFollowerInstallsSnapshot(t *testing.T) {
	t.Parallel()
	const missed = 1000
	h := newRealHarness(t, 3, func(c *cluster.Config) {
		c.SnapshotInterval, c.SnapshotThreshold, c.TrailingLogs = 50*time.Millisecond, 200, 100
	})
	here := h.start("n1")
	h.start("n2")
	process := h.startProcess("n3")
	testutil.Until(t, "n1 has a leader", func() bool { return here.Leader().ID != "" })
	h.sigkill(process)
	h.leader()

	first := here.AppliedIndex()
	h.writeEntries(missed)
	testutil.Eventually(t, "both nodes have applied and compacted the entries", func() error {
		for id, n := range h.nodes {
			if begins := n.FirstIndex(); begins <= first || n.AppliedIndex() < first+missed {
				return fmt.Errorf("%s: applied index %d, snapshot index %s, first index %d", id, n.AppliedIndex(), n.LastSnapshot(), begins)
			}
		}
		return nil
	})

	process = h.startProcess("n3")
	h.awaitProcessCaughtUp("n3")
	h.awaitLog("Installed remote snapshot")

	// The follower's log now begins after the snapshot. It must also be able to restart from that
	// state.
	h.writeEntries(100)
	h.awaitProcessCaughtUp("n3")
	h.sigkill(process)
	h.startProcess("n3")
	h.awaitProcessCaughtUp("n3")
}

// awaitProcessCaughtUp waits until a node, which may be a child process, reaches n1's current applied
// index.
func (h *harness) awaitProcessCaughtUp(id string) {
	h.t.Helper()
	here := h.nodes["n1"]
	want := here.AppliedIndex()
	testutil.Eventually(h.t, id+" has caught up", func() error {
		st, err := here.Backend().Status(context.Background(), transport.StatusRequest{})
		if err != nil {
			return err
		}
		for _, n := range st.Nodes {
			if n.ID == id && n.AppliedIndex < want {
				return fmt.Errorf("applied index %d, want %d %s", n.AppliedIndex, want, n.Err)
			}
		}
		return nil
	})
}

// writeEntries commits at least n entries. It uses many goroutines so that Raft batches the disk
// writes.
func (h *harness) writeEntries(n int) {
	h.t.Helper()
	const writers = 250
	var wg sync.WaitGroup
	var written atomic.Int64
	for w := range writers {
		c := fsm.Command{Kind: fsm.Acquire, Name: fmt.Sprintf("missed/%03d", w), Owner: "bob", Timeout: time.Hour}
		wg.Go(func() {
			for written.Load() < int64(n) {
				leader := h.leading()
				if leader == nil {
					<-time.After(10 * time.Millisecond)
					continue
				}
				batch := fsm.Batch{Stamp: fsm.Stamp{Term: leader.Term(), Clock: leader.Clock()}, Commands: []fsm.Command{c}}
				if err := leader.ApplyEntry(batch).Error(); err == nil { // An error means that the leader is changing.
					written.Add(1)
				}
			}
		})
	}
	wg.Wait()
}
