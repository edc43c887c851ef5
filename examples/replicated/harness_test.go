//go:build unix

package main

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/go-co-op/gocron/v2"
	"github.com/google/uuid"
	"github.com/jonboulle/clockwork"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/lib/network/loopback"
	"github.com/semanode/sema/internal/testutil"
)

// clockVariable makes the test binary run as a replica. Its value is realClock, or the time after epoch
// at which the replica's manual clock starts.
const clockVariable, realClock = "REPLICA_CLOCK", "real"

var epoch = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

func TestMain(m *testing.M) {
	switch clock := os.Getenv(clockVariable); clock {
	case "":
		m.Run()
	case realClock:
		go readCommands(func(string) {})
		main()
	default:
		phase, err := time.ParseDuration(clock)
		if err != nil {
			log.Fatal(err)
		}
		log.Fatal(runWithManualClock(phase))
	}
}

// readCommands handles each line of standard input, and exits when the test process is gone.
func readCommands(handle func(command string)) {
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		handle(lines.Text())
	}
	os.Exit(1)
}

// runWithManualClock runs a replica with two hourly jobs, whose scheduler follows a clock that the test
// controls. The node and the locks use real time. The commands are:
//
//	advance   move the clock to the next timer: alternately the cron job's and the interval job's
//	block     make the next run wait for resume
//	resume    let that run continue, and report whether its context is done
func runWithManualClock(phase time.Duration) error {
	flag.Parse()
	clock := clockwork.NewFakeClockAt(epoch.Add(phase))
	now = clock.Now
	var block atomic.Bool
	resume := make(chan struct{}, 1)
	work := func(ctx context.Context, _ string, _ uint64) error {
		if block.Swap(false) {
			log.Print("timer handled, blocked")
			<-resume
			log.Print("resumed, stopped=", ctx.Err() != nil)
		}
		return nil
	}
	jobs := []job{
		{name: "cron", schedule: gocron.CronJob("0 * * * *", false), period: time.Hour, work: work},
		{name: "interval", schedule: gocron.DurationJob(time.Hour), period: time.Hour, work: work},
	}
	step := phase
	go readCommands(func(command string) {
		switch command {
		case "advance":
			if err := clock.BlockUntilContext(context.Background(), len(jobs)); err != nil {
				log.Fatal(err)
			}
			step = time.Hour - step
			clock.Advance(step)
		case "block":
			block.Store(true)
		case "resume":
			resume <- struct{}{}
		}
	})
	return run(context.Background(), jobs, gocron.WithClock(clock), gocron.WithLocation(time.UTC), gocron.WithMonitor(monitor{}))
}

// monitor logs a line whenever gocron has finished or skipped a run.
type monitor struct{}

func (monitor) IncrementJob(uuid.UUID, string, []string, gocron.JobStatus) {
	log.Print("timer handled")
}
func (monitor) RecordJobTiming(time.Time, time.Time, uuid.UUID, string, []string) {}

// A replica is one process of the application, across its restarts.
type replica struct {
	t                      *testing.T
	id, dir, http, grpc    string
	program, clock         string
	args, env              []string
	log                    testutil.Buffer
	process                *exec.Cmd
	commands               io.Writer
	exited                 chan struct{}
	timersFired, restarted int
}

type replicas []*replica

// startReplicas starts three replicas, with the given values of clockVariable, and waits until they are ready.
func startReplicas(t *testing.T, ttl time.Duration, clocks ...string) replicas {
	t.Parallel()
	peers := fmt.Sprintf("n1=%s,n2=%s,n3=%s", loopback.FreeAddr(), loopback.FreeAddr(), loopback.FreeAddr())
	var all replicas
	for i, clock := range clocks {
		all = append(all, startReplica(t, fmt.Sprint("n", i+1), clock, "-peers", peers, "-ttl", ttl.String()))
	}
	for _, r := range all {
		r.awaitProbe("/readyz", http.StatusOK, "ok")
	}
	return all
}

// startReplica starts a replica with an empty disk. args holds the flags that all replicas share.
func startReplica(t *testing.T, id, clock string, args ...string) *replica {
	return startReplicaWithEnv(t, id, clock, nil, args...)
}

func startReplicaWithEnv(t *testing.T, id, clock string, env []string, args ...string) *replica {
	r := &replica{
		t: t, id: id, dir: t.TempDir(), http: loopback.FreeAddr(), grpc: loopback.FreeAddr(),
		program: os.Args[0], clock: clock, args: args, env: env,
	}
	r.start()
	t.Cleanup(func() {
		r.kill()
		if t.Failed() {
			t.Logf("log of %s:\n%s", r.id, r.log.String())
		}
	})
	return r
}

func (r *replica) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatalf("%s: %v", r.id, err)
	}
}

func (r *replica) start() {
	args := append([]string{"-id", r.id, "-data", r.dir, "-http", r.http, "-grpc", r.grpc}, r.args...)
	process := exec.Command(r.program, args...)
	exited := make(chan struct{})
	process.Env = slices.Concat(os.Environ(), r.env, []string{clockVariable + "=" + r.clock})
	process.Stderr = &r.log
	commands, err := process.StdinPipe()
	r.must(err)
	r.must(process.Start())
	r.process = process
	r.commands = commands
	r.exited = exited
	go func() {
		_ = process.Wait() // stop checks the exit status
		close(exited)
	}()
}

func (r *replica) running() bool {
	select {
	case <-r.exited:
		return false
	default:
		return true
	}
}

func (r *replica) kill() {
	_ = r.process.Process.Kill() // it may have exited already
	<-r.exited
}

// stop shuts the replica down gracefully.
func (r *replica) stop() {
	r.t.Helper()
	r.must(r.process.Process.Signal(syscall.SIGTERM))
	testutil.Receive(r.t, r.id+" exits", r.exited)
	if !r.process.ProcessState.Success() {
		r.t.Fatalf("%s: %v", r.id, r.process.ProcessState)
	}
}

func (r *replica) startWithEmptyDisk() {
	r.must(os.RemoveAll(r.dir))
	r.start()
}

// supervise restarts the replica if its node requests that, as a service manager would. A node with an
// empty disk does so if the other nodes were slow to respond when it started.
func (r *replica) supervise() {
	if requests := strings.Count(r.log.String(), "restart the node to join"); !r.running() && requests > r.restarted {
		r.restarted = requests
		r.start()
	}
}

func (r *replica) probe(path string) (code int, body string) {
	resp, err := (&http.Client{Timeout: testutil.Timeout}).Get("http://" + r.http + path)
	if err != nil {
		return 0, err.Error()
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		return 0, err.Error()
	}
	return resp.StatusCode, string(text)
}

func (r *replica) awaitProbe(path string, code int, text string) {
	r.t.Helper()
	testutil.Eventually(r.t, fmt.Sprintf("%s of %s returns %d with %q", path, r.id, code, text), func() error {
		r.supervise()
		if got, body := r.probe(path); got != code || !strings.Contains(body, text) {
			return fmt.Errorf("%d: %s", got, body)
		}
		return nil
	})
}

func (r *replica) logged(text string) bool { return strings.Contains(r.log.String(), text) }

func (r *replica) send(command string) {
	_, err := fmt.Fprintln(r.commands, command)
	r.must(err)
}

// fireTimer advances the manual clock to the next timer, and waits until its run has ended, blocked or been skipped.
func (r *replica) fireTimer() {
	r.t.Helper()
	r.timersFired++
	r.send("advance")
	testutil.Until(r.t, r.id+" handles the timer", r.idle)
}

func (r *replica) idle() bool { return strings.Count(r.log.String(), "timer handled") >= r.timersFired }

// advanceTo fires the timers of both jobs in every period up to the given one. The first period is 1.
func (r *replica) advanceTo(period int) {
	r.t.Helper()
	for r.timersFired < 2*period {
		r.fireTimer()
	}
}

// A jobRun is a run that a replica has logged.
type jobRun struct{ job, period, token string }

var runLine = regexp.MustCompile(`running job job=(\S+) period=(\S+) token=(\d+)\n`)

func (r *replica) runs() (runs []jobRun) {
	for _, m := range runLine.FindAllStringSubmatch(r.log.String(), -1) {
		runs = append(runs, jobRun{m[1], m[2], m[3]})
	}
	return runs
}

// countRuns returns the number of runs of each job, and fails the test if a period ran twice.
func (all replicas) countRuns() map[string]int {
	counts := map[string]int{}
	ranOn := map[[2]string]string{}
	for _, r := range all {
		for _, run := range r.runs() {
			key := [2]string{run.job, run.period}
			if other, ok := ranOn[key]; ok {
				r.t.Fatalf("%s ran twice in period %s: on %s and %s", run.job, run.period, other, r.id)
			}
			ranOn[key] = r.id
			counts[run.job]++
		}
	}
	return counts
}

// awaitRuns waits until both jobs have run n more times, on the real clock.
func (all replicas) awaitRuns(n int) {
	before := all.countRuns()
	testutil.Until(all[0].t, "both jobs run again", func() bool {
		counts := all.countRuns()
		return counts["report"] >= before["report"]+n && counts["cleanup"] >= before["cleanup"]+n
	})
}

func (all replicas) without(r *replica) replicas {
	return slices.DeleteFunc(slices.Clone(all), func(other *replica) bool { return other == r })
}

// elected waits until one of the replicas is elected.
func (all replicas) elected() (elected *replica) {
	all[0].t.Helper()
	testutil.Until(all[0].t, "a replica is elected", func() bool {
		return slices.ContainsFunc(all, func(r *replica) bool {
			code, _ := r.probe("/leader")
			elected = r
			return code == http.StatusOK
		})
	})
	return elected
}

// admin calls f with a client of these replicas, such as an operator would use.
func (all replicas) admin(f func(context.Context, *client.Client) error) error {
	var endpoints []string
	for _, r := range all {
		endpoints = append(endpoints, r.grpc)
	}
	c, err := client.New(client.Config{Endpoints: endpoints})
	if err != nil {
		return err
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(all[0].t.Context(), testutil.Timeout)
	defer cancel()
	return f(ctx, c)
}

// remove removes r from the cluster of these replicas.
func (all replicas) remove(r *replica) {
	r.t.Helper()
	testutil.Eventually(r.t, r.id+" is removed", func() error {
		err := all.admin(func(ctx context.Context, c *client.Client) error { return c.RemoveNode(ctx, r.id, false) })
		if !errors.Is(err, sema.ErrMembership) { // that error means that a slow node appeared unreachable
			r.must(err)
		}
		return err
	})
}

// status returns the replica's own view of its node.
func (r *replica) status() (status sema.NodeStatus) {
	r.t.Helper()
	testutil.Eventually(r.t, r.id+" reports its status", func() error {
		return replicas{r}.admin(func(ctx context.Context, c *client.Client) error {
			cluster, err := c.Status(ctx)
			for _, status = range cluster.Nodes {
				if status.ID == r.id && status.Err == "" {
					return nil
				}
			}
			return errors.Join(err, errors.New("the node is not listed"))
		})
	})
	return status
}
