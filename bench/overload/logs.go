//go:build linux

package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

var (
	// warningLevel matches the level of a warning or an error in the logs of Sema and etcd.
	warningLevel = regexp.MustCompile(`\[(WARN|ERROR)\]|"@?level":"(warn|error)"`)
	// logValues matches the parts that differ between repetitions of a log message: numbers, durations and addresses.
	logValues = regexp.MustCompile(`\d[\w.:µ]*`)
)

// createLogDir sets t.nodeLogs. With -log-dir, it replaces the logs of an earlier measurement with the same name.
func (t *testbed) createLogDir() error {
	if t.logDir == "" {
		if t.logs {
			t.nodeLogs = t.data
		}
		return nil
	}
	t.nodeLogs = filepath.Join(t.logDir, t.name)
	if err := os.MkdirAll(t.nodeLogs, 0o755); err != nil {
		return err
	}
	for _, i := range t.nodes() {
		if err := os.WriteFile(t.logFile(i), nil, 0o644); err != nil {
			return err
		}
	}
	return nil
}

func (t *testbed) logFile(node int) string { return filepath.Join(t.nodeLogs, nodeName(node)+".log") }

// printLogs prints the last lines of each running server, and the warnings of all nodes.
func (t *testbed) printLogs() error {
	for _, s := range t.servers() {
		t.logf("log of %s:\n%s", s.name, s.Output())
	}
	for _, i := range t.nodes() {
		text, err := os.ReadFile(t.logFile(i))
		if err != nil {
			return err
		}
		t.logf("warnings and errors of %s:\n%s", nodeName(i), countWarnings(string(text)))
	}
	return nil
}

// countWarnings returns the first line of each kind of warning or error in a log, preceded by the number of such lines.
func countWarnings(log string) string {
	var kinds []string
	first := make(map[string]string)
	counts := make(map[string]int)
	for line := range strings.Lines(log) {
		if !warningLevel.MatchString(line) {
			continue
		}
		line = strings.TrimSpace(line)
		kind := logValues.ReplaceAllString(line, "N")
		if counts[kind] == 0 {
			kinds = append(kinds, kind)
			first[kind] = line
		}
		counts[kind]++
	}
	var b strings.Builder
	for _, kind := range kinds {
		fmt.Fprintf(&b, "%6d × %s\n", counts[kind], first[kind])
	}
	return b.String()
}
