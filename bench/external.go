//go:build unix

package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/semanode/sema/bench/internal/peer"
	"github.com/semanode/sema/bench/internal/proc"
	"github.com/semanode/sema/bench/internal/report"
	"github.com/semanode/sema/bench/internal/workload"
)

// scriptPatience is how much longer than its measurement a script may run. It includes the warm-up.
const scriptPatience = 5 * time.Minute

// nodeWarmup is the number of cycles that Node.js runs before a measurement. Its compiler optimizes
// a function after a number of calls, so a fixed time would be too short for a single task.
const nodeWarmup = 5000

// script returns the command that takes one measurement with the clients of a language.
func script(language string, args ...string) proc.Spec {
	if language == "Python" {
		return proc.Spec{Path: cmp.Or(os.Getenv("SEMA_PYTHON"), "python3"), Env: []string{"PYTHONPATH=../python"},
			Args: append([]string{"../python/bench/measure.py"}, args...)}
	}
	return proc.Spec{Path: "node", Args: append([]string{"../typescript/bench/redlock.js"}, args...)}
}

// findScripts records the versions of the other languages' clients. It drops the cases of a language
// whose script does not start.
func (b *bench) findScripts(ctx context.Context) {
	for _, language := range []string{"Python", "TypeScript"} {
		if slices.ContainsFunc(b.cases, func(c workload.Case) bool { return c.Clients.Language() == language }) {
			b.findLanguage(ctx, language, script(language, "--version"))
		}
	}
	if slices.ContainsFunc(b.cases, isJava) || b.javaLocks > 0 {
		b.checkJavaCapacity(b.findLanguage(ctx, "Java", peer.JavaVersions()) != "")
	}
}

// findLanguage records and returns the output of a command that prints versions. If the command fails, it
// drops the cases of the language and returns "".
func (b *bench) findLanguage(ctx context.Context, language string, command proc.Spec) string {
	versions, err := proc.Run(ctx, command)
	if err != nil {
		b.logf("skipped: %v", err)
		b.data.Absent = append(b.data.Absent, language+" clients: not installed")
		b.cases = slices.DeleteFunc(b.cases, func(c workload.Case) bool { return c.Clients.Language() == language })
		return ""
	}
	b.logf("%s", versions)
	b.data.Libraries = append(b.data.Libraries, versions)
	return versions
}

// measureExternal runs the load in other processes.
func (t measurement) measureExternal(ctx context.Context, variant peer.Variant) (run report.Run, err error) {
	target, err := variant.Target(ctx)
	if err != nil {
		return run, err
	}
	if t.Clients == workload.Processes {
		run.Result, err = peer.RunWorkers(ctx, target, t.Workers, t.warmup, t.duration)
		return run, err
	}
	model, python := strings.CutPrefix(string(t.Clients), "python-")
	workers := fmt.Sprint(t.Workers)
	seconds := fmt.Sprint(t.duration.Seconds())
	args := []string{target.System, target.Endpoints[0], workers, seconds, fmt.Sprint(nodeWarmup)}
	if python {
		args = []string{target.System, target.Endpoints[0], model, workers, seconds}
	}
	ctx, cancel := context.WithTimeout(ctx, t.duration+scriptPatience)
	defer cancel()
	text, err := proc.Run(ctx, script(t.Clients.Language(), args...))
	if err != nil {
		return run, err
	}
	var sample struct {
		Rate float64 `json:"cycles_per_second"`
		CPU  float64 `json:"cpu_per_cycle"` // in seconds
	}
	if err := json.Unmarshal([]byte(text[strings.LastIndexByte(text, '\n')+1:]), &sample); err != nil {
		return run, fmt.Errorf("%w in the output %q", err, text)
	}
	run.CyclesPerSecond = sample.Rate
	run.Cores.Load = sample.Rate * sample.CPU
	return run, nil
}
