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

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/semanode/sema/cmd/semanode/internal/cli"
	"github.com/semanode/sema/cmd/semanode/internal/settings"
)

// recordedDir describes what scripts could rely on in release 787eaa9: commands, flags, variables,
// config keys, JSON fields and exit codes. All of it must keep working, even if deprecated. It was
// written by running these tests with -record in a checkout of that commit. Later additions need not be
// recorded.
const recordedDir = "testdata/787eaa9"

var record = flag.Bool("record", false, "regenerate "+recordedDir+" from the current code")

// recordedLines returns the lines of a recorded file. With -record it writes them first.
func recordedLines(t *testing.T, name string, now []string) []string {
	t.Helper()
	path := filepath.Join(recordedDir, name)
	if *record {
		must(t, os.MkdirAll(recordedDir, 0o755))
		must(t, os.WriteFile(path, []byte(strings.Join(now, "\n")+"\n"), 0o644))
	}
	data, err := os.ReadFile(path)
	must(t, err)
	return strings.Split(strings.TrimSpace(string(data)), "\n")
}

// changedDefaults lists the defaults that were deliberately changed since the release.
var changedDefaults = []struct{ flag, then, now string }{
	{"election-timeout", "400ms", "750ms"}, // a leader must survive a pause of half a second, as on a busy disk
}

// Every flag still has the same type, default, short form, variable and key.
func TestReleasedFlagsStillWork(t *testing.T) {
	t.Parallel()
	root := cli.NewRoot("semanode")
	root.InitDefaultHelpCmd()
	root.InitDefaultCompletionCmd()
	var lines []string
	flags := map[string]*pflag.Flag{} // keyed by flagLine
	of := map[string]*cobra.Command{}
	for cmd := range settings.Commands(root) {
		cmd.InitDefaultHelpFlag()
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			line := flagLine(cmd, f)
			lines = append(lines, line)
			flags[line] = f
			of[line] = cmd
		})
	}
	for _, line := range recordedLines(t, "flags.txt", lines) {
		f := flags[line]
		if f == nil {
			t.Errorf("recorded behavior is missing: %s", line)
			continue
		}
		variable := ""
		if strings.Contains(line, " $") {
			variable = settings.EnvName(f.Name)
		}
		checkFlagIsAccepted(t, of[line], f, variable)
	}
}

// checkFlagIsAccepted sets a flag by its variable, if it has one, and on the command line.
func checkFlagIsAccepted(t *testing.T, cmd *cobra.Command, f *pflag.Flag, variable string) {
	t.Helper()
	value := sampleValue(f)
	cmd.SetContext(t.Context())
	err := settings.Load(cmd, func(name string) string {
		if name == variable {
			return value
		}
		return ""
	})
	if err != nil || f.Changed != (variable != "") {
		t.Errorf("%s --%s: $%s=%s does not set it: %v", cmd.CommandPath(), f.Name, variable, value, err)
	}
	if err := cmd.Flags().Set(f.Name, value); err != nil {
		t.Errorf("%s --%s rejects %q: %v", cmd.CommandPath(), f.Name, value, err)
	}
}

// flagLine describes a flag in a line that changes whenever its meaning does.
func flagLine(cmd *cobra.Command, f *pflag.Flag) string {
	line := cmd.CommandPath() + " --" + f.Name
	if f.Shorthand != "" {
		line += " -" + f.Shorthand
	}
	value := f.DefValue
	for _, other := range changedDefaults {
		if f.Name == other.flag && value == other.now {
			value = other.then
		}
	}
	line += fmt.Sprintf(" %s=%q", f.Value.Type(), value)
	if settings.FlagOnly(cmd, f.Name) == "" {
		line += " $" + settings.EnvName(f.Name)
	}
	if cmd.Name() == "serve" && slices.Contains(settings.FileKeys(cmd.Flags()), f.Name) {
		line += " " + f.Name + ":"
	}
	return line
}

// sampleValue returns a valid value for the flag.
func sampleValue(f *pflag.Flag) string {
	switch {
	case f.Name == "log-store" || f.Name == "to":
		return "wal"
	case f.Name == settings.ConfigFlag:
		return os.DevNull
	case f.DefValue == "" || f.DefValue == "[]":
		return "a"
	}
	return f.DefValue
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

	for _, line := range recordedLines(t, "answers.txt", lines) {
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

// A config file from the release with every setting still has the same meaning. semanode.json is the
// release's output of "config check" for it.
func TestReleasedConfigFileStillWorks(t *testing.T) {
	dir := t.TempDir()
	must(t, os.CopyFS(dir, os.DirFS("../../compat/testdata")))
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
