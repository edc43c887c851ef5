package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/semanode/sema/internal/testutil"
)

// serviceID stands for the user and the group "semanode".
const serviceID = "65534"

// newServiceHost returns a docRunner whose runuser drops root's privileges, and a function that adapts documented
// commands to its directories and its user.
func newServiceHost(t *testing.T) (doc *docRunner, adapt func(string) string) {
	doc = newDocRunner(t)
	if os.Geteuid() != 0 {
		testutil.Missing(t, "ROOT", "changing the user needs root")
	}
	needPrograms(t, "setpriv")
	root, err := os.MkdirTemp("/tmp", "sema") // $TMPDIR may be private to root
	must(t, err)
	t.Cleanup(func() { must(t, os.RemoveAll(root)) })
	must(t, os.Chmod(root, 0o755))
	doc.data = filepath.Join(root, "data")
	binary := filepath.Join(root, "binary")
	doc.run(fmt.Sprintf("install -m 755 '%s' %s; touch semanode.service", os.Args[0], binary))
	doc.program("useradd", "")
	// Unlike runuser, setpriv needs no account, and leaves no process between the test and the node.
	doc.program("runuser", fmt.Sprintf(`shift 4; %s exec setpriv --reuid %s --regid %[2]s --clear-groups %s "$@"`,
		asSemanode, serviceID, binary))
	return doc, strings.NewReplacer(
		"/etc/semanode", filepath.Join(root, "etc"),
		"/etc/systemd/system", root,
		"/usr/bin", root,
		"-o semanode", "-o "+serviceID,
		"-g semanode", "-g "+serviceID,
	).Replace
}

// A node that does not run as root loads the renewed certificate, and restarts with it.
func TestDocumentedRenewalAsServiceUser(t *testing.T) {
	t.Parallel()
	doc, adapt := newServiceHost(t)
	home := certDir{t, doc.dir}
	doc.run(adapt(doc.block("install.md", "useradd")))
	doc.run(doc.block("security.md", "cert node nodes"))
	home.write("access.yaml", "")
	home.write("semanode.yaml", adapt(doc.localize(`data-dir: /var/lib/semanode
peers: n1=10.0.0.1:7373
tls-cert: /etc/semanode/nodes.pem
tls-key: /etc/semanode/nodes-key.pem
peer-tls-ca: /etc/semanode/ca.pem
`)))
	doc.program("systemctl", "")
	doc.run(adapt(doc.block("security.md", "systemctl enable")))
	serve := "exec " + adapt(doc.block("security.md", "semanode serve --config"))
	node := doc.begin(serve)
	node.waitForStdout("is ready")

	renew := func() {
		const command = "semanode cert node nodes --force"
		expectContains(t, pages(t)["security.md"], command)
		doc.run(command)
		doc.run(adapt(doc.block("security.md", "for file in")))
		node.signal(syscall.SIGHUP)
		node.waitForOutput(&node.stderr, home.load("nodes").SerialNumber.Text(16), 2) // once for each port
	}
	status := "semanode status --data-dir " + doc.data + " 2>&1"
	renew()

	// A plain copy of the key belongs to root, and has mode 600.
	doc.run(adapt("cp nodes-key.pem /etc/semanode/copy && mv /etc/semanode/copy /etc/semanode/nodes-key.pem"))
	node.signal(syscall.SIGHUP)
	node.waitForStderr("permission denied")
	expectContains(t, doc.run(status), tlsFilesRejected)

	renew()
	if printed := doc.run(status); strings.Contains(printed, tlsFilesRejected) {
		t.Errorf("status still warns after the renewal:\n%s", printed)
	}
	node.stop()
	doc.begin(serve).waitForStdout("is ready")
}
