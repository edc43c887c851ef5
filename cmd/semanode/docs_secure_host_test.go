//go:build unix

package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// systemctlCalls is the file in a host's home to which the fake systemctl appends its arguments.
const systemctlCalls = "systemctl.calls"

// continuedLines joins the lines of a shell command.
var continuedLines = strings.NewReplacer("\\\n", "", "&&\n", "&&")

// secureHost is one of the hosts of "Set up a secure cluster". It has its own directories and addresses, and takes the
// place of its systemd.
type secureHost struct {
	doc  *docRunner
	home certDir
	own  *strings.Replacer // adapts the commands for n1 to this host
	node *process          // nil while the unit is stopped
}

// newSecureHost prepares host i without a package, and runs the step "Start the nodes".
func newSecureHost(doc *docRunner, i int) *secureHost {
	t := doc.t
	id := localID(i)
	replacements := []string{
		"/etc/semanode", filepath.Join(t.TempDir(), "semanode"),
		"/etc/systemd/system", t.TempDir(),
		"/usr/bin", t.TempDir(),
		" -o semanode", "",
		" -g semanode", "",
		"id: n1", "id: " + id,
		doc.data, doc.data + "-" + id,
	}
	for _, setting := range []string{"raft-addr: 10.0.0.%d:7373", "grpc-addr: 10.0.0.%d:7362", "metrics-addr: 10.0.0.%d:7390"} {
		replacements = append(replacements, doc.localize(fmt.Sprintf(setting, 1)), doc.localize(fmt.Sprintf(setting, i+1)))
	}
	h := &secureHost{doc: doc, home: certDir{t, t.TempDir()}, own: strings.NewReplacer(replacements...)}
	must(t, os.CopyFS(h.home.dir, os.DirFS(doc.dir)))
	h.home.write("semanode.yaml", h.own.Replace(h.home.read("semanode.yaml")))
	unit, err := os.ReadFile("../../deploy/semanode.service")
	must(t, err)
	h.home.write("semanode.service", string(unit))

	printed := h.run(doc.block("install.md", "useradd") + doc.block("security.md", "systemctl enable"))
	if strings.Contains(printed, "warning:") {
		t.Fatalf("the setup of %s reports a problem:\n%s", id, printed)
	}
	return h
}

// run runs a block in the host's home, and returns its stdout and stderr. It runs one command at a time, so that a call of
// systemctl takes effect before the next one.
func (h *secureHost) run(block string) string {
	t := h.doc.t
	t.Helper()
	var printed strings.Builder
	for line := range strings.Lines(continuedLines.Replace(h.own.Replace(block))) {
		h.home.write(systemctlCalls, "")
		r := h.doc.begin("cd " + h.home.dir + " && exec 2>&1\n" + line).result()
		if r.code != exitOK {
			t.Fatalf("%sexited with %d:\n%s", line, r.code, r.stdout)
		}
		printed.WriteString(r.stdout)
		for call := range strings.Lines(h.home.read(systemctlCalls)) {
			h.systemctl(strings.TrimSpace(call))
		}
	}
	return printed.String()
}

// systemctl does what systemd does for the unit, whose start finishes only when the node is ready.
func (h *secureHost) systemctl(args string) {
	switch args {
	case "enable semanode":
	case "start --no-block semanode":
		h.start()
	case "start semanode":
		h.start()
		h.node.waitForStdout("is ready")
	case "stop semanode":
		h.node.stop()
		h.node = nil
	case "restart semanode":
		h.systemctl("stop semanode")
		h.systemctl("start semanode")
	default:
		h.doc.t.Fatalf("unexpected command: systemctl %s", args)
	}
}

func (h *secureHost) start() {
	if h.node == nil {
		h.node = h.doc.begin("exec " + h.own.Replace(h.doc.block("security.md", "semanode serve --config")))
	}
}

// waitForHosts waits until every host's node is ready.
func waitForHosts(hosts []*secureHost) {
	for _, h := range hosts {
		h.node.waitForStdout("is ready")
	}
}
