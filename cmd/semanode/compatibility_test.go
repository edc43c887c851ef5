package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// recordedAnswers lists the JSON fields and exit codes of the previous release. tests/compat/check compares the flags, and the
// values of the fields.
const recordedAnswers = "testdata/52aee04e/answers.txt"

var record = flag.Bool("record", false, "regenerate "+recordedAnswers+" from the current code, when it is released")

// recordedLines returns the lines of recordedAnswers. With -record it writes them first.
func recordedLines(t *testing.T, now []string) []string {
	t.Helper()
	if *record {
		must(t, os.MkdirAll(filepath.Dir(recordedAnswers), 0o755))
		must(t, os.WriteFile(recordedAnswers, []byte(strings.Join(now, "\n")+"\n"), 0o644))
	}
	data, err := os.ReadFile(recordedAnswers)
	must(t, err)
	return strings.Split(strings.TrimSpace(string(data)), "\n")
}

// Commands still have the recorded JSON fields and exit codes.
func TestReleasedOutputFieldsStillExist(t *testing.T) {
	t.Parallel()
	endpoints := startNodes(t, 3, "--election-timeout", slowElection.String()).endpoints()
	dir := dataDir(t)
	backup := filepath.Join(dir, "backup")
	var lines []string
	run := func(line string, more ...string) (response map[string]any) {
		t.Helper()
		args := append(append(strings.Fields(line), more...), "-o", "json")
		r := semanode(t, args...)
		_ = json.Unmarshal([]byte(r.stdout), &response) // invalid JSON shows up as missing fields below
		fields := map[string]bool{}
		collectFields(fields, "", response)
		lines = append(lines, fmt.Sprintf("%s: exits with %d", line, r.code))
		for _, field := range slices.Sorted(maps.Keys(fields)) {
			lines = append(lines, line+": "+field)
		}
		return response
	}
	at := []string{"--endpoints", endpoints}
	mine := run("acquire a --owner alice", at...)
	run("acquire a --owner bob", at...)
	waiting := start(t, append([]string{"acquire", "a", "--owner", "carol", "--wait", "1m"}, at...)...)
	waiting.waitForStderr("waiting in the queue")
	run("get a", at...)
	run("list", at...)
	run("snapshot save", append([]string{backup}, at...)...)
	run("snapshot inspect --holds", backup)
	run("snapshot restore --id n1 --peers n1=127.0.0.1:7373", backup, "--data-dir", filepath.Join(dir, "n1"))
	waiting.kill()
	own := append([]string{"--token", fmt.Sprint(mine["token"])}, at...)
	run("touch a", own...)
	run("release a", own...)
	run("release b --token 1", at...)
	run("touch b --token 1", at...)
	run("get b", at...)
	run("release b --force", at...)
	run("status", at...)
	run("members", at...)
	run("bench --duration 3s --warmup 0s --workers 1 --quiet", append([]string{"--rate", "100"}, at...)...)
	run("transfer-leadership", at...)
	run("remove n3", at...)
	semanode(t, "cert", "ca", "--dir", dir)
	run("cert show", filepath.Join(dir, "ca.pem"))
	run("config check --id n1 --data-dir d --raft-addr 127.0.0.1:7373 --grpc-addr 127.0.0.1:7362 --peers n1=127.0.0.1:7373")
	run("version")
	run("get")

	for _, line := range recordedLines(t, lines) {
		if !slices.Contains(lines, line) {
			t.Errorf("recorded behavior is missing: %s", line)
		}
	}
}

// collectFields adds the path and type of each field of a JSON value, such as "nodes[].id string".
func collectFields(fields map[string]bool, path string, value any) {
	switch value := value.(type) {
	case map[string]any:
		for key, field := range value {
			collectFields(fields, strings.TrimPrefix(path+"."+key, "."), field)
		}
	case []any:
		for _, element := range value {
			collectFields(fields, path+"[]", element)
		}
	default:
		fields[fmt.Sprintf("%s %T", path, value)] = true
	}
}

// A config file from the first release with every setting still has the same meaning. semanode.json is that
// release's output of "config check" for it.
func TestReleasedConfigFileStillWorks(t *testing.T) {
	dir := t.TempDir()
	must(t, os.CopyFS(dir, os.DirFS("../../tests/compat/testdata")))
	t.Chdir(filepath.Join(dir, "config"))
	must(t, os.Chmod("n1-key.pem", 0o600)) // Git does not store this mode, and a key must be private
	text, err := os.ReadFile("semanode.json")
	must(t, err)
	var then struct{ Settings []settingJSON }
	must(t, json.Unmarshal(text, &then))
	now := checkedSettings(t, nil, "semanode.yaml")
	if len(then.Settings) == 0 {
		t.Fatal("semanode.json has no settings")
	}
	for _, want := range then.Settings {
		if got := now[want.Key]; got != want {
			t.Errorf("%s: %+v, want %+v", want.Key, got, want)
		}
	}
}
