//go:build unix

package main

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/semanode/sema/cmd/semanode/internal/cli"
	"github.com/semanode/sema/cmd/semanode/internal/settings"
	"github.com/semanode/sema/internal/network/loopback"
	"github.com/semanode/sema/internal/testutil"
)

// pages returns the documentation by file name.
func pages(t *testing.T) map[string]string {
	t.Helper()
	files, err := filepath.Glob("../../docs/*.md")
	must(t, err)
	texts := map[string]string{}
	for _, file := range append(files, "../../README.md", "../../CONTRIBUTING.md") {
		data, err := os.ReadFile(file)
		must(t, err)
		texts[filepath.Base(file)] = string(data)
	}
	return texts
}

var (
	shellBlock = regexp.MustCompile("(?ms)^ *```(?:sh|console)\n(.*?)^ *```")
	inlineCode = regexp.MustCompile("`(semanode [^`]+)`")
	callInLine = regexp.MustCompile(`(?:^|[ (]|(?:^|\s)\./)semanode (.*)`)
	notOurs    = regexp.MustCompile(`\binstall |\bsystemctl |\bkubectl .* (scale|create) `) // commands in which "semanode" names a file or an object
	endOfCall  = regexp.MustCompile(` #| ?[|;&)>]|$`)
)

// Every command line in the documentation uses existing commands and flags.
func TestDocumentedCommandLines(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	n := 0
	for page, text := range pages(t) {
		var lines []string
		for _, block := range shellBlock.FindAllStringSubmatch(text, -1) {
			lines = append(lines, strings.Split(strings.ReplaceAll(block[1], "\\\n", " "), "\n")...)
		}
		for _, code := range inlineCode.FindAllStringSubmatch(text, -1) {
			lines = append(lines, strings.Join(strings.Fields(code[1]), " "))
		}
		for _, line := range lines {
			found := callInLine.FindStringSubmatch(strings.ReplaceAll(line, "go run ./cmd/semanode", "semanode"))
			if found == nil || strings.HasPrefix(strings.TrimSpace(line), "#") || notOurs.MatchString(line) {
				continue
			}
			call := found[1][:endOfCall.FindStringIndex(found[1])[0]]
			args := strings.Fields(strings.NewReplacer("…", "", "--token TOKEN", "--token 1", `"$token"`, "1", "''", "").Replace(call))
			if len(args) == 0 || args[0] == "COMMAND" {
				continue
			}
			cmd, rest, err := cli.NewRoot("semanode").Find(args)
			if err == nil {
				err = cmd.ParseFlags(rest)
			}
			if err != nil && !strings.Contains(err.Error(), "help requested") && !strings.Contains(err.Error(), "needs an argument") {
				t.Errorf("%s: %s: %v", page, strings.TrimSpace(line), err)
			}
			n++
		}
	}
	if n < 60 {
		t.Errorf("only %d commands were found", n)
	}
}

var (
	flagInCode     = regexp.MustCompile("`[^`\n]*`")
	variableInText = regexp.MustCompile(`\bSEMANODE_[A-Z_]*[A-Z]`)
	testInText     = regexp.MustCompile(`\b(?:Test|Benchmark|Fuzz)[A-Z][A-Za-z]+`)
	targetInText   = regexp.MustCompile("(?m)(?:^|`)make ([a-z][a-z ]*)")
)

// Flags, variables, make targets and tests that the documentation mentions exist.
func TestDocumentedNames(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	root := cli.NewRoot("semanode")
	known := append(settings.Variables(root), settings.AuthTokenEnv, "SEMANODE_PORT") // set by Kubernetes
	flags := []string{"no-descriptions"}
	for cmd := range settings.Commands(root) {
		cmd.InitDefaultHelpFlag()
		flags = append(flags, flagNames(cmd)...)
	}
	makefile, err := os.ReadFile("../../Makefile")
	must(t, err)
	var tests strings.Builder
	must(t, filepath.WalkDir("../..", func(path string, _ os.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") {
			return err
		}
		data, err := os.ReadFile(path)
		for line := range bytes.Lines(data) {
			if bytes.HasPrefix(line, []byte("func ")) {
				tests.Write(line)
			}
		}
		return err
	}))
	for page, text := range pages(t) {
		for _, code := range flagInCode.FindAllString(text, -1) {
			if !strings.HasPrefix(code, "`--") && !strings.HasPrefix(code, "`semanode ") {
				continue // the flag belongs to another program
			}
			for _, flag := range flagInText.FindAllString(code, -1) {
				if !slices.Contains(flags, flag[len("--"):]) {
					t.Errorf("%s: no command has %s", page, flag)
				}
			}
		}
		for _, name := range variableInText.FindAllString(text, -1) {
			if !slices.Contains(known, name) {
				t.Errorf("%s: there is no variable %s", page, name)
			}
		}
		for _, name := range testInText.FindAllString(text, -1) {
			if !strings.Contains(tests.String(), "func "+name) {
				t.Errorf("%s: there is no test %s", page, name)
			}
		}
		for _, targets := range targetInText.FindAllStringSubmatch(text, -1) {
			for _, target := range strings.Fields(targets[1]) {
				if !regexp.MustCompile(`(?m)^([a-z]+ )*` + target + `( [a-z]+)*:`).Match(makefile) {
					t.Errorf("%s: there is no make %s", page, target)
				}
			}
		}
	}
}

// docRunner runs shell commands from the documentation in a temporary directory. It replaces absolute
// paths with temporary ones, and addresses with free loopback addresses.
type docRunner struct {
	t     *testing.T
	dir   string
	data  string // replaces /var/lib/semanode
	addrs map[string]string
	env   []string
}

func newDocRunner(t *testing.T) *docRunner {
	t.Helper()
	testutil.Slow(t)
	needPrograms(t, "bash")
	y := &docRunner{t: t, dir: t.TempDir(), data: filepath.Join(dataDir(t), "data"), addrs: map[string]string{}}
	y.program("semanode", fmt.Sprintf("%s exec '%s' \"$@\"", asSemanode, os.Args[0]))
	y.program("backup.sh", `echo "backed up under token $SEMA_TOKEN"`)
	y.program("export.sh", `echo "exported in slot $SEMA_SLOT"`)
	y.program("python3", `echo "worked under token $SEMA_TOKEN"`)
	return y
}

func (y *docRunner) program(name, text string) {
	writeProgram(y.t, filepath.Join(y.dir, name), "#!/bin/sh\n"+text+"\n")
}

var (
	hostPort = regexp.MustCompile(`\b(10\.0\.0\.\d|127\.0\.0\.1):\d+`)
	hostOnly = regexp.MustCompile(`\b10\.0\.0\.\d\b`)
)

// localise replaces the addresses and directories in text with those of this test.
func (y *docRunner) localise(text string) string {
	text = hostPort.ReplaceAllStringFunc(text, func(addr string) string {
		if y.addrs[addr] == "" {
			y.addrs[addr] = loopback.FreeAddr()
		}
		return y.addrs[addr]
	})
	text = hostOnly.ReplaceAllString(text, "127.0.0.1")
	return strings.NewReplacer("/var/lib/semanode", y.data, "/backup/", y.dir+"/").Replace(text)
}

// block returns the first shell block of a page that contains the given text, localised.
func (y *docRunner) block(page, with string) string {
	y.t.Helper()
	for _, block := range shellBlock.FindAllStringSubmatch(pages(y.t)[page], -1) {
		if strings.Contains(block[1], with) {
			return y.localise(block[1])
		}
	}
	y.t.Fatalf("%s has no block with %q", page, with)
	return ""
}

// begin starts a shell script.
func (y *docRunner) begin(text string) *process {
	p := &process{t: y.t, args: text, done: make(chan struct{})}
	// Programs inherit the shell's stdin, which keeps them running (see childMain).
	p.cmd = exec.Command("bash", "-c", `trap 'echo "command failed with $?: $BASH_COMMAND" >&2' ERR`+"\n"+text)
	p.cmd.Dir = y.dir
	p.cmd.Env = slices.Concat(os.Environ(), []string{"PATH=" + y.dir + ":" + os.Getenv("PATH"), "TMPDIR=" + filepath.Dir(y.data),
		endpointsEnv + "=" + y.localise("127.0.0.1:7362")}, y.env)
	p.cmd.Stdout, p.cmd.Stderr = &p.stdout, &p.stderr
	p.begin()
	return p
}

// run runs a shell script and returns its stdout. Only commands that contain one of fails may fail.
func (y *docRunner) run(text string, fails ...string) string {
	y.t.Helper()
	r := y.begin(text).result()
	for line := range strings.Lines(r.stderr) {
		if strings.HasPrefix(line, "command failed") && !slices.ContainsFunc(fails, func(f string) bool { return f != "" && strings.Contains(line, f) }) {
			y.t.Errorf("%s\nstdout:\n%sstderr:\n%s", text, r.stdout, r.stderr)
			break
		}
	}
	return r.stdout
}

// The documented commands create certificates, start three nodes with TLS and use them.
func TestTypeThreeNodes(t *testing.T) {
	t.Parallel()
	y := newDocRunner(t)
	y.run(y.block("security.md", "cert ca"))
	first := y.block("README.md", "serve --id n1")
	if same := y.block("security.md", "serve --id n1"); first != same {
		t.Errorf("README.md starts a node with\n%sbut security.md with\n%s", first, same)
	}
	var nodes []*process
	for i := range 3 {
		id := localID(i)
		own := strings.NewReplacer("--id n1", "--id "+id, "n1.pem", id+".pem", "n1-key.pem", id+"-key.pem", y.data, y.data+"-"+id,
			"--raft-addr "+y.localise("10.0.0.1:7373"), "--raft-addr "+y.localise(fmt.Sprintf("10.0.0.%d:7373", i+1)),
			"--grpc-addr "+y.localise("10.0.0.1:7362"), "--grpc-addr "+y.localise(fmt.Sprintf("10.0.0.%d:7362", i+1)))
		nodes = append(nodes, y.begin("exec "+own.Replace(strings.TrimSpace(first))))
	}
	for _, node := range nodes {
		node.waitForStdout("is ready")
	}
	said := y.run(y.block("cli.md", "export SEMANODE_ENDPOINTS"), "--token 42") // the example's token is not valid here
	expectContains(t, said, "leader", "follower", "backed up under token", "exported in slot 0", "status:   ACQUIRED", "nightly-backup  ")
}

// The access control quick start grants a lock to the permitted identity and denies other requests.
func TestTypeAccessControl(t *testing.T) {
	t.Parallel()
	needPrograms(t, "sha256sum")
	y := newDocRunner(t)
	y.run(y.block("security.md", "token new"))
	node := y.begin("exec " + strings.TrimSpace(y.block("security.md", "--access-file access.yaml")))
	node.waitForStdout("is ready")
	expectContains(t, y.run(y.block("security.md", "--token-file billing.token")), "ACQUIRED")
	expectContains(t, y.run("semanode acquire billing/2 2>&1", "billing/2"), "token")
	expectContains(t, y.run("semanode acquire other --token-file billing.token 2>&1", "other"), "acquire")
}

// The examples that assume a running cluster work.
func TestTypeCommands(t *testing.T) {
	t.Parallel()
	endpoints := startEmbeddedNode(t).GRPCAddr()
	for _, b := range []struct {
		page, with string
		fails      string // command that is expected to fail
		needs      string // a program that the commands need
		want       string
	}{
		{page: "cli.md", with: "./backup.sh --full", want: "backed up under token"},
		{page: "cli.md", with: "python3 job.py", want: "worked under token"},
		{page: "cli.md", with: "grant=$(semanode acquire", needs: "jq", want: "released"},
		{page: "operations.md", with: "--dry-run"},
		{page: "reference.md", with: "config example", fails: "config check"}, // it lists what still has to be filled in
		{page: "backup.md", with: "--holds", fails: "restore"},                // the page continues on other machines
		{page: "backup.md", with: "snapshot restore sema.backup --id n1", want: "generation"},
	} {
		t.Run(b.page+" "+b.with, func(t *testing.T) {
			needPrograms(t, strings.Fields(b.needs)...)
			y := newDocRunner(t)
			y.env = []string{endpointsEnv + "=" + endpoints}
			if b.page == "backup.md" {
				y.run("semanode snapshot save sema.backup")
			}
			text := strings.ReplaceAll(y.block(b.page, b.with), "…", "")
			if b.with == "--holds" {
				text = "rm sema.backup\n" + text
			}
			expectContains(t, y.run(text, b.fails), b.want)
		})
	}
}
