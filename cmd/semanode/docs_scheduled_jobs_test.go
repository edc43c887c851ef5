//go:build unix

package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// The crontab entries and systemd units in docs/guides/scheduled-jobs.md behave as documented when
// three hosts run them in turn.
func TestDocumentedScheduledJobs(t *testing.T) {
	t.Parallel()
	page := pages(t)["scheduled-jobs.md"]
	l := startLocks(t)
	bin := t.TempDir()
	for name, text := range map[string]string{
		"semanode":  asSemanode + ` exec "` + os.Args[0] + `" "$@"`,
		"report.sh": "echo ran",
		"sync.sh":   "echo ran",
	} {
		writeProgram(t, filepath.Join(bin, name), "#!/bin/sh\n"+text+"\n")
	}
	run := func(line string) (stdout string, code int) {
		t.Helper()
		cmd := exec.Command("sh", "-c", line)
		cmd.Env = append(os.Environ(), "PATH="+bin+":"+os.Getenv("PATH"), endpointsEnv+"="+l.endpoints)
		theirs, ours := pipe(t) // child processes exit when their stdin is closed
		defer ours.Close()
		cmd.Stdin = theirs
		out, err := cmd.CombinedOutput() // cron would mail this output
		theirs.Close()
		if _, ok := errors.AsType[*exec.ExitError](err); err != nil && !ok {
			t.Fatal(err)
		}
		return string(out), cmd.ProcessState.ExitCode()
	}
	thrice := func(line string) (got string) {
		t.Helper()
		for range 3 {
			out, code := run(line)
			got += fmt.Sprint(strings.TrimSpace(out), code, " ")
		}
		return got
	}
	jobs := regexp.MustCompile(`(?m)^ *[0-9*/]+ [0-9*]+ \* \* \*  (.*)$`).FindAllStringSubmatch(page, -1)
	want := []string{"ran0 0 0 ", "ran0 0 0 ", "ran0 ran0 ran0 "}
	if len(jobs) != len(want) {
		t.Fatalf("the page has %d lines for crontabs, want %d", len(jobs), len(want))
	}
	for i, job := range jobs {
		line := strings.ReplaceAll(job[1], `\%`, "%")
		if got := thrice(line); got != want[i] {
			t.Errorf("%s\noutput and exit codes are %q, want %q", line, got, want[i])
		}
	}
	units := regexp.MustCompile(`(?m)^ExecStart=(.*)$`).FindAllStringSubmatch(page, -1)
	if len(units) != 1 {
		t.Fatalf("the page has %d units, want 1", len(units))
	}
	run("semanode release --force report")
	unit := strings.ReplaceAll(units[0][1], "/usr/local/bin/", "")
	wantUnit := regexp.MustCompile(`^ran0 (semanode: not acquired: [^(]*\(minimum hold time\)0 ){2}$`)
	if got := thrice(unit); !wantUnit.MatchString(got) {
		t.Errorf("%s\noutput and exit codes are %q, want a match for %q", unit, got, wantUnit)
	}
	if accepts75 := regexp.MustCompile(`(SuccessExitStatus=.*|-eq )75`).FindString(page); accepts75 != "" {
		t.Errorf("%q treats an unreachable cluster as success", accepts75)
	}
	l.acquire("sync")
	if out, code := run("semanode lock sync --wait 0 -q -- sync.sh"); out != "" || code != exitNotAcquired {
		t.Errorf("a skipped run printed %q and exited with %d", out, code)
	}
}
