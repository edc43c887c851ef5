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
	"github.com/semanode/sema/internal/lib/network/loopback"
	"github.com/semanode/sema/internal/testutil"
)

// pages returns the documentation by file name. A README has its path as its name.
func pages(t *testing.T) map[string]string {
	t.Helper()
	files, err := filepath.Glob("../../docs/*.md")
	must(t, err)
	nested, err := filepath.Glob("../../docs/*/*.md")
	must(t, err)
	files = append(files, nested...)
	deployments, err := filepath.Glob("../../deploy/*/README.md")
	must(t, err)
	files = append(files, deployments...)
	texts := map[string]string{}
	for _, file := range append(files, "../../README.md", "../../CONTRIBUTING.md") {
		data, err := os.ReadFile(file)
		must(t, err)
		name := filepath.Base(file)
		if name == "README.md" {
			name = strings.TrimPrefix(filepath.ToSlash(file), "../../")
		}
		if _, exists := texts[name]; exists {
			t.Fatalf("two pages are named %s", name)
		}
		texts[name] = string(data)
	}
	return texts
}

var (
	shellBlock   = regexp.MustCompile("(?ms)^ *```(?:sh|console)\n(.*?)^ *```")
	inlineCode   = regexp.MustCompile("`(semanode [^`]+)`")
	callInLine   = regexp.MustCompile(`(?:^|[ (]|(?:^|\s)\./)semanode (.*)`)
	otherProgram = regexp.MustCompile(`\binstall |\bsystemctl |\bhelm (upgrade|rollback) |\bkubectl .* (scale|create|patch) `) // commands in which "semanode" names a file or an object
	substitution = regexp.MustCompile(`"[^" ]*\$\([^()]*\)"`)
	endOfCall    = regexp.MustCompile(` #| ?[|;&)>]|$`)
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
			if found == nil || strings.HasPrefix(strings.TrimSpace(line), "#") || otherProgram.MatchString(line) {
				continue
			}
			call := substitution.ReplaceAllString(found[1], "1")
			call = call[:endOfCall.FindStringIndex(call)[0]]
			args := strings.Fields(strings.NewReplacer("…", "", "--token TOKEN", "--token 1", `"$token"`, "1", `"$alice"`, "1", `"$bob"`, "1",
				"''", "").Replace(call))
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
		if filepath.Base(path) == "node_modules" {
			return filepath.SkipDir
		}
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
	needPrograms(t, "dash")
	doc := &docRunner{t: t, dir: t.TempDir(), data: filepath.Join(dataDir(t), "data"), addrs: map[string]string{}}
	doc.program("semanode", fmt.Sprintf("%s exec '%s' \"$@\"", asSemanode, os.Args[0]))
	doc.program("backup.sh", `echo "backed up under token $SEMA_TOKEN"`)
	doc.program("export.sh", `echo "exported in slot $SEMA_SLOT"`)
	doc.program("python3", `echo "worked under token $SEMA_TOKEN"`)
	return doc
}

func (doc *docRunner) program(name, text string) {
	writeProgram(doc.t, filepath.Join(doc.dir, name), "#!/bin/sh\n"+text+"\n")
}

var (
	hostPort = regexp.MustCompile(`\b(10\.0\.0\.\d|127\.0\.0\.1):\d+`)
	hostOnly = regexp.MustCompile(`\b10\.0\.0\.\d\b`)
)

// localize replaces the addresses and directories in text with those of this test.
func (doc *docRunner) localize(text string) string {
	text = hostPort.ReplaceAllStringFunc(text, func(addr string) string {
		if doc.addrs[addr] == "" {
			doc.addrs[addr] = loopback.FreeAddr()
		}
		return doc.addrs[addr]
	})
	text = hostOnly.ReplaceAllString(text, "127.0.0.1")
	return strings.NewReplacer("/var/lib/semanode", doc.data, "/backup/", doc.dir+"/").Replace(text)
}

// block returns the first shell block of a page that contains the given text, localised.
func (doc *docRunner) block(page, with string) string {
	doc.t.Helper()
	for _, block := range shellBlock.FindAllStringSubmatch(pages(doc.t)[page], -1) {
		if strings.Contains(block[1], with) {
			return doc.localize(block[1])
		}
	}
	doc.t.Fatalf("%s has no block with %q", page, with)
	return ""
}

// begin starts a shell script in dash, which is /bin/sh on Debian and has none of Bash's extensions.
func (doc *docRunner) begin(text string) *process {
	p := &process{t: doc.t, args: text, done: make(chan struct{})}
	// Programs inherit the shell's stdin, which keeps them running (see childMain).
	p.cmd = exec.Command("dash", "-c", text)
	p.cmd.Dir = doc.dir
	p.cmd.Env = slices.Concat(os.Environ(), []string{"PATH=" + doc.dir + ":" + os.Getenv("PATH"), "TMPDIR=" + filepath.Dir(doc.data),
		endpointsEnv + "=" + doc.localize("127.0.0.1:7362")}, doc.env)
	p.cmd.Stdout = &p.stdout
	p.cmd.Stderr = &p.stderr
	p.begin()
	return p
}

// run runs a shell script and returns its stdout. Only the commands whose last line contains one of fails may fail.
func (doc *docRunner) run(text string, fails ...string) string {
	doc.t.Helper()
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		mayFail := slices.ContainsFunc(fails, func(f string) bool { return f != "" && strings.Contains(line, f) })
		if mayFail {
			command, _, _ := strings.Cut(line, " #")
			lines[i] = command + " || true"
		}
	}
	r := doc.begin("set -e\n" + strings.Join(lines, "\n")).result()
	if r.code != exitOK {
		doc.t.Errorf("%s\nexited with %d; stdout:\n%sstderr:\n%s", text, r.code, r.stdout, r.stderr)
	}
	return r.stdout
}

// The documented commands create certificates, start three nodes with TLS and use them.
func TestDocumentedTLSClusterSetup(t *testing.T) {
	t.Parallel()
	t.Run("without access file", func(t *testing.T) { runDocumentedTLSCluster(t, "") })
	t.Run("with access file", func(t *testing.T) { runDocumentedTLSCluster(t, " --access-file jobs.yaml") })
}

func runDocumentedTLSCluster(t *testing.T, serveFlags string) {
	t.Parallel()
	doc := newDocRunner(t)
	doc.run(doc.block("security.md", "cert node n1"))
	doc.run(doc.block("access.md", "cat > jobs.yaml"))
	first := doc.block("README.md", "serve --id n1")
	var nodes []*process
	for i := range 3 {
		id := localID(i)
		own := strings.NewReplacer("--id n1", "--id "+id, "n1.pem", id+".pem", "n1-key.pem", id+"-key.pem", doc.data, doc.data+"-"+id,
			"--raft-addr "+doc.localize("10.0.0.1:7373"), "--raft-addr "+doc.localize(fmt.Sprintf("10.0.0.%d:7373", i+1)),
			"--grpc-addr "+doc.localize("10.0.0.1:7362"), "--grpc-addr "+doc.localize(fmt.Sprintf("10.0.0.%d:7362", i+1)))
		nodes = append(nodes, doc.begin("exec "+own.Replace(strings.TrimSpace(first))+serveFlags))
	}
	for _, node := range nodes {
		node.waitForStdout("is ready")
	}
	printed := doc.run(doc.block("cli.md", "export SEMANODE_ENDPOINTS"), "--token 1799156798482913") // the example's token is not valid here
	expectContains(t, printed, "leader", "follower", "backed up under token", "exported in slot 0", "status:   ACQUIRED", "nightly-backup  ")
	doc.run("semanode snapshot save sema.backup --tls-ca ca.pem --tls-cert operator.pem --tls-key operator-key.pem --endpoints " + doc.localize("10.0.0.1:7362"))
}

// The examples that assume a running cluster work.
func TestDocumentedClientExamples(t *testing.T) {
	t.Parallel()
	endpoints := startEmbeddedNode(t).GRPCAddr()
	for _, b := range []struct {
		page, with string
		fails      string // command that is expected to fail
		want       string
	}{
		{page: "cli.md", with: "./backup.sh --full", want: "backed up under token"},
		{page: "cli.md", with: "python3 job.py", want: "worked under token"},
		{page: "operations.md", with: "--dry-run"},
		{page: "reference.md", with: "config example", fails: "config check"}, // it lists what still has to be filled in
		{page: "backup.md", with: "--holds", fails: "restore"},                // the page continues on other machines
	} {
		t.Run(b.page+" "+b.with, func(t *testing.T) {
			doc := newDocRunner(t)
			doc.env = []string{endpointsEnv + "=" + endpoints}
			if b.page == "backup.md" {
				doc.run("semanode snapshot save sema.backup")
			}
			text := strings.ReplaceAll(doc.block(b.page, b.with), "…", "")
			if b.with == "--holds" {
				text = "rm sema.backup\n" + text
			}
			expectContains(t, doc.run(text, b.fails), b.want)
		})
	}
}
