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
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/testutil"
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
	testsPerCPU := 4
	if testutil.RaceEnabled {
		testsPerCPU = 2
	}
	parallel := testsPerCPU * runtime.GOMAXPROCS(0)
	if runtime.GOOS != "linux" { // syncs can be so slow that more nodes would make each other miss their timeouts
		parallel = 4
	}
	if err := flag.Set("test.parallel", strconv.Itoa(parallel)); err != nil {
		panic(err)
	}
	flag.Parse()
	if flag.Lookup("test.bench").Value.String() == "" {
		debug.SetGCPercent(400) // The tests start hundreds of nodes, each with large buffers.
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
