//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/semanode/sema/bench/overload/internal/busy"
)

const (
	// jumpFrom is the number of busy clients before a jump.
	jumpFrom = 64
	// profileLead is the time for the profiles to start before a burst.
	profileLead = 200 * time.Millisecond
	// killLookup is the time before a kill in which the benchmark checks whether the leader has changed.
	killLookup = 500 * time.Millisecond
)

// jump is one kind of jump and its results.
type jump struct {
	System  string    `json:"system"`
	TLS     bool      `json:"tls"`
	Kill    bool      `json:"kill"`    // the leader is killed during the burst
	Planned int       `json:"planned"` // number of runs
	Runs    []jumpRun `json:"runs"`    // those that finished
}

// jumpRun is the result of one jump of a new cluster.
type jumpRun struct {
	Point point `json:"point"`
	// Elections is the increase of the Raft term from before the burst until after the load has stopped. It includes
	// leadership transfers and elections without a winner.
	Elections     int                           `json:"elections"`
	LeaderChanged bool                          `json:"leaderChanged"` // between the same two times
	Losses        busy.Losses                   `json:"losses"`        // of the Go holders
	ScriptLosses  map[busy.Language]busy.Losses `json:"scriptLosses,omitempty"`
}

// jumps returns the jumps that the settings select, without results.
func (s settings) jumps() (all []jump) {
	for _, system := range s.Systems {
		if system == busy.Gateway || !slices.Contains(s.Cases, jumpCase) {
			continue
		}
		for _, tls := range tlsModes[s.TLS] {
			j := jump{System: system, TLS: tls, Planned: s.Runs}
			switch {
			case system == busy.Etcd: // it has no goal
				j.Planned = 1
			case system == busy.GRPC && tls:
				j.Planned = max(s.Runs, s.GRPCTLSRuns)
			}
			all = append(all, j)
		}
	}
	if slices.Contains(s.Cases, jumpKillCase) {
		for _, tls := range tlsModes[s.TLS] {
			all = append(all, jump{System: busy.GRPC, TLS: tls, Kill: true, Planned: s.Runs})
		}
	}
	return all
}

// jump measures one run of j.
func (b *bench) jump(ctx context.Context, j jump, name string) (run jumpRun, err error) {
	t, err := b.start(ctx, setup{name: name, system: j.System, locks: b.Holders, tls: j.TLS, cores: b.JumpCores})
	if err != nil {
		return run, err
	}
	defer func() { err = errors.Join(err, t.stop()) }()
	if err := t.startScripts(ctx); err != nil {
		return run, err
	}
	if err := t.warmUp(ctx, new(timeline), t.burst(min(jumpFrom, b.JumpClients))); err != nil {
		return run, err
	}
	before, err := t.leadership(ctx)
	if err != nil {
		return run, err
	}
	if run.Point, err = t.measureJump(ctx, j.Kill); err != nil {
		return run, err
	}
	losses, err := t.checkHolders(ctx)
	if err != nil {
		return run, err
	}
	if run.ScriptLosses, err = t.checkScripts(ctx); err != nil {
		return run, err
	}
	after, err := t.leadership(ctx)
	if err != nil {
		return run, err
	}
	run.Losses = *losses
	run.Elections = int(after.term - before.term)
	run.LeaderChanged = after.leader != before.leader
	b.logf("%s: elections: %d; leader %s, then %s; lost locks: %s %s", name, run.Elections, nodeName(before.leader),
		nodeName(after.leader), lossesText(losses), losses.Cause)
	return run, nil
}

// measureJump is like measurePoint, but its profiles include the burst, and it can kill the leader.
func (t *testbed) measureJump(ctx context.Context, kill bool) (point, error) {
	defer t.startProfileSeries(ctx)()
	if err := busy.Sleep(ctx, profileLead); err != nil {
		return point{}, err
	}
	t.logf("%s: burst at %s on %s cores; leader %s", t.name, time.Now().Format("15:04:05.000"), t.cores, nodeName(t.leader))
	burst := t.burst(t.JumpClients)
	if kill {
		if err := t.killLeaderAt(ctx, burst+t.KillAfter); err != nil {
			return point{}, err
		}
	}
	var tl timeline
	if err := t.warmUp(ctx, &tl, burst); err != nil {
		return point{}, err
	}
	return t.measureWindow(ctx, &tl, burst)
}

// killLeaderAt kills the leader at the given time. If the cluster is too busy to report its leader, the last known one
// is killed, because waiting would move the kill out of the burst.
func (t *testbed) killLeaderAt(ctx context.Context, at busy.Time) error {
	if err := busy.Sleep(ctx, at-killLookup-busy.Now()); err != nil {
		return err
	}
	_ = t.findLeader(ctx, at-busy.Now())
	if err := busy.Sleep(ctx, at-busy.Now()); err != nil {
		return err
	}
	t.logf("%s: SIGKILL of %s", t.name, nodeName(t.leader))
	_, _, err := t.inject(ctx, killCase)
	return err
}

// leadership is a cluster's leader and its Raft term.
type leadership struct {
	leader int
	term   uint64
}

// leadership waits until the cluster has a leader. It updates t.leader.
func (t *testbed) leadership(ctx context.Context) (leadership, error) {
	ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	for {
		if err := t.findLeader(ctx, leaderTimeout); err != nil {
			return leadership{}, err
		}
		term, err := t.cluster.Term(ctx)
		if err == nil {
			return leadership{t.leader, term}, nil
		}
		if busy.Sleep(ctx, 100*time.Millisecond) != nil {
			return leadership{}, fmt.Errorf("read the Raft term: %w", err)
		}
	}
}

// runName returns the name of a run in the log and in file names.
func (j jump) runName(number int) string {
	name := jumpCase
	if j.Kill {
		name = jumpKillCase
	}
	name += "-" + j.System
	if j.TLS {
		name += "-tls"
	}
	return fmt.Sprint(name, "-run", number)
}

func (j jump) title() string {
	title := systemTitles[j.System]
	if j.TLS {
		title += ", mutual TLS"
	}
	if j.Kill {
		title += ", leader killed"
	}
	return title
}

func (j jump) countRuns(matches func(jumpRun) bool) (n int) {
	for _, run := range j.Runs {
		if matches(run) {
			n++
		}
	}
	return n
}

// goLosses returns the losses of the Go holders in all runs.
func (j jump) goLosses() *busy.Losses {
	sum := new(busy.Losses)
	for _, run := range j.Runs {
		sum.Add(run.Losses)
	}
	return sum
}

// scriptLosses returns the losses of another language in all runs, or nil if it had no holders.
func (j jump) scriptLosses(language busy.Language) *busy.Losses {
	sum := new(busy.Losses)
	for _, run := range j.Runs {
		losses, ok := run.ScriptLosses[language]
		if !ok {
			return nil
		}
		sum.Add(losses)
	}
	return sum
}

// medianSettled returns the median time until all clients were served, or the longer of the two middle times. A run
// that never served all counts as the slowest, and the result is nil if that run is the median.
func (j jump) medianSettled() *time.Duration {
	var times []time.Duration
	for _, run := range j.Runs {
		if run.Point.Settled != nil {
			times = append(times, *run.Point.Settled)
		}
	}
	slices.Sort(times)
	middle := len(j.Runs) / 2
	if middle >= len(times) {
		return nil
	}
	return &times[middle]
}

func (r jumpRun) hadElection() bool { return r.Elections > 0 }

func (r jumpRun) lostLock() bool { return r.allLosses().Any() }

// allLosses returns the losses in all languages.
func (r jumpRun) allLosses() *busy.Losses {
	sum := r.Losses
	for _, losses := range r.ScriptLosses {
		sum.Add(losses)
	}
	return &sum
}

func (r jumpRun) leaderText() string {
	if r.LeaderChanged {
		return "changed"
	}
	return "same"
}
