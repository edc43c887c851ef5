// Package packages_test installs the Linux packages in clean Debian containers that run systemd.
package packages_test

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/semanode/sema/deploy/internal/dockertest"
	"github.com/semanode/sema/deploy/internal/docpage"
	"github.com/semanode/sema/internal/testutil"
)

const root, machineImage = "../..", "semanode-machine:test"

// built holds the paths of the release artifacts for linux/amd64.
type built struct {
	dir           string
	deb, old, rpm string // old is the deb with a lower version
	binary        string
}

// packages builds the release artifacts. If a tool is missing, it skips the test, or fails it if
// $SEMA_REQUIRE_DOCKER is set.
func packages(t *testing.T) built {
	t.Helper()
	dockertest.Need(t, "goreleaser", "syft", "dpkg-deb", "lintian")
	debian := os.Getenv("SEMA_DEBIAN")
	if debian == "" {
		testutil.Missing(t, "DOCKER", "$SEMA_DEBIAN is not set: see deploy/packages/machine")
	}
	b := built{dir: t.TempDir()}
	if err := b.make(); err != nil {
		t.Fatal(err)
	}
	dockertest.Docker(t, "import", debian, machineImage)
	return b
}

// make runs "make packages" for one platform.
func (b *built) make() error {
	data, err := os.ReadFile(root + "/.goreleaser.yaml")
	if err != nil {
		return err
	}
	config := string(data)
	for _, change := range []struct{ all, one string }{
		{"goos: [linux, darwin, windows]", "goos: [linux]"},
		{"goarch: [amd64, arm64]", "goarch: [amd64]"},
		{"version: 2\n", "version: 2\ndist: " + b.dir + "/dist\n"},
	} {
		if !strings.Contains(config, change.all) {
			return fmt.Errorf(".goreleaser.yaml has no %q", change.all)
		}
		config = strings.Replace(config, change.all, change.one, 1)
	}
	file := b.dir + "/goreleaser.yaml"
	if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
		return err
	}
	if err := command("goreleaser", "check", root+"/.goreleaser.yaml"); err != nil {
		return err
	}
	if err := command("make", "-C", root, "packages", "RELEASE=--skip=validate --config="+file); err != nil {
		return err
	}
	for pattern, path := range map[string]*string{"*.deb": &b.deb, "*.rpm": &b.rpm, "semanode_linux_*/semanode": &b.binary} {
		found, err := filepath.Glob(b.dir + "/dist/" + pattern)
		if err != nil || len(found) != 1 {
			return fmt.Errorf("%s: %q, %w", pattern, found, err)
		}
		*path = found[0]
	}
	b.old = b.dir + "/old.deb"
	return command("sh", "-ec", `dpkg-deb -R "$1" "$2" && rm "$2/DEBIAN/conffiles" && sed -i 's/^Version: .*/Version: 0.0.0~1/' "$2/DEBIAN/control" && dpkg-deb -Zgzip -z1 -b "$2" "$3"`, "sh", b.deb, b.dir+"/old", b.old)
}

func command(name string, args ...string) error {
	var out bytes.Buffer
	cmd := exec.Command(name, args...)
	cmd.Stdout, cmd.Stderr = &out, &out
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("%s: %w\n%s", strings.Join(cmd.Args, " "), err, out.Bytes())
	}
	return nil
}

// machine is a container with systemd.
type machine struct {
	t  *testing.T
	id string
}

// boot starts a machine and copies the files to its /root. systemd can write to its own control group,
// but to nothing else on the host.
func boot(t *testing.T, files ...string) machine {
	t.Helper()
	m := machine{t, dockertest.Docker(t, "run", "-d", "--cgroupns=private", "--cap-add=SYS_ADMIN", "--cap-add=SYS_PTRACE",
		"--security-opt=seccomp=unconfined", "--security-opt=apparmor=unconfined", "--tmpfs=/run", "--tmpfs=/tmp", "--env=container=docker", machineImage,
		"sh", "-c", "cd /sys/fs/cgroup && mount -o remount,bind,rw $([ -d systemd ] && echo systemd || echo .) && exec /sbin/init")} // cgroup v1 or v2
	t.Cleanup(func() {
		if t.Failed() {
			log, _ := dockertest.Try(t, "exec", m.id, "journalctl", "--no-pager", "-n", "50")
			t.Log(log)
		}
		dockertest.Docker(t, "rm", "-f", m.id)
	})
	for _, file := range files {
		dockertest.Docker(t, "cp", file, m.id+":/root/")
	}
	m.until("systemctl is-active multi-user.target")
	return m
}

// run runs a command as root and returns its output. Standard input is empty, so a prompt gets no
// reply.
func (m machine) run(line string) string {
	m.t.Helper()
	out, err := dockertest.Try(m.t, "exec", m.id, "sh", "-ec", "exec 2>&1 </dev/null\n"+line)
	if err != nil {
		m.t.Fatalf("%s: %v\n%s", line, errors.Unwrap(err), out)
	}
	return out
}

func (m machine) until(line string) {
	m.t.Helper()
	dockertest.Until(m.t, func() error {
		_, err := dockertest.Try(m.t, "exec", m.id, "sh", "-c", line)
		return err
	})
}

// wantOutput runs a command and checks that its output contains want.
func (m machine) wantOutput(want, line string) {
	m.t.Helper()
	if out := m.run(line); !strings.Contains(out, want) {
		m.t.Errorf("%s\nprinted\n%s\nwant it to contain %q", line, out, want)
	}
}

// configure is a command that writes the settings of a single-node cluster.
const configure = `printf 'id: n1\nraft-addr: 127.0.0.1:7373\ngrpc-addr: 127.0.0.1:7362\npeers: n1=127.0.0.1:7373\n' >>/etc/semanode/semanode.yaml`

func TestPackages(t *testing.T) {
	b := packages(t)
	t.Run("binary", func(t *testing.T) { t.Parallel(); sameBinary(t, b) })
	t.Run("archive", func(t *testing.T) { t.Parallel(); archive(t, b) })
	t.Run("lintian", func(t *testing.T) { t.Parallel(); lintDeb(t, b) })
	t.Run("deb", func(t *testing.T) { t.Parallel(); debLifecycle(t, b) })
	t.Run("over a manual installation", func(t *testing.T) { t.Parallel(); overManualInstall(t, b) })
	t.Run("documented upgrade", func(t *testing.T) { t.Parallel(); documentedUpgrade(t, b) })
	t.Run("rpm", func(t *testing.T) { t.Parallel(); rpmLifecycle(t, b) })
}

// The packaged binary is identical to that from "make build".
func sameBinary(t *testing.T, b built) {
	if err := command("make", "-C", root, "build", "OUT="+b.dir+"/semanode"); err != nil {
		t.Fatal(err)
	}
	if err := command("cmp", b.dir+"/semanode", b.binary); err != nil {
		t.Error(err)
	}
}

// The archive contains the binary and its supporting files, the SBOM lists the modules, and every
// artifact has a checksum.
func archive(t *testing.T, b built) {
	err := command("sh", "-exc", `cd "$1/dist"
		sha256sum *.deb *.rpm *.tar.gz *.sbom.json | sort >"$2/sums"
		sort SHA256SUMS | diff - "$2/sums"
		grep -q pkg:golang/github.com/hashicorp/raft@ *.sbom.json
		tar -xzf *.tar.gz -C "$2" --strip-components 1
		cd "$2"
		cmp semanode "$3"
		./semanode version
		ls LICENCES semanode.yaml man/man1/semanode-lock.1.gz completion/semanode.bash completion/_semanode completion/semanode.fish`,
		"sh", b.dir, t.TempDir(), b.binary)
	if err != nil {
		t.Error(err)
	}
}

// lintDeb checks that lintian reports no errors or warnings, and that the copyright file, which omits the terms of
// the Apache licence, still lists every module.
func lintDeb(t *testing.T, b built) {
	if err := command("lintian", "--allow-root", "--fail-on", "error,warning", b.deb); err != nil {
		t.Error(err)
	}
	err := command("bash", "-ec", `modules() { grep -E '^[^ ]+ v[0-9]+\.[^ ]+$'; }
		diff <(tar -xzOf "$1"/dist/*.tar.gz --wildcards '*/LICENCES' | modules) \
			<(dpkg-deb --fsys-tarfile "$2" | tar -xO ./usr/share/doc/semanode/copyright | modules)`,
		"bash", b.dir, b.deb)
	if err != nil {
		t.Error(err)
	}
}

// debLifecycle tests the Debian package from the first installation to the purge.
func debLifecycle(t *testing.T, b built) {
	m := boot(t, b.old, b.deb)

	// The installation does not start an unconfigured node, and prints the next steps.
	m.wantOutput("systemctl enable --now semanode", "dpkg -i /root/old.deb")
	m.wantOutput("disabled", "systemctl is-enabled semanode || true")
	m.wantOutput("0 loaded units", "systemctl --failed")
	m.run("cp /usr/share/man/man1/semanode* /tmp && gunzip /tmp/*.gz && mandoc -T lint -W warning /tmp/*.1")
	m.wantOutput("Run a command while holding a lock", "mandoc -T ascii /tmp/semanode.1")
	m.run(configure)
	m.wantOutput("ok", "runuser -u semanode -- semanode config check /etc/semanode/semanode.yaml")
	m.run("systemctl enable --now semanode")
	m.wantOutput("leader", "semanode status")
	m.wantOutput("16 digits", "semanode lock job -- sh -c 'echo ${#SEMA_TOKEN} digits'")

	// The gateway starts only when it is enabled, and takes locks from within its sandbox.
	m.wantOutput("disabled", "systemctl is-enabled semanode-redis || true")
	m.run("systemctl enable --now semanode-redis && systemctl reload semanode-redis")
	m.wantOutput(":1", `bash -c 'exec 3<>/dev/tcp/127.0.0.1/6390
		printf "%s\r\n" "*3" "\$5" SETNX "\$1" k "\$1" v >&3; head -n 1 <&3'`)
	gateway := m.run("systemctl show -P MainPID semanode-redis")

	// An upgrade restarts the node, keeps the settings without prompting, and loses no lock.
	dockertest.Docker(t, "exec", "-d", m.id, "sh", "-c", "semanode lock work -- sh -c 'until [ -e /root/enough ]; do sleep 0.1; done'; echo $? >/root/code")
	m.until("semanode get work")
	before := m.run("systemctl show -P MainPID semanode")
	m.run("dpkg -i /root/semanode_*.deb")
	if now := m.run("systemctl show -P MainPID semanode"); now == before || now == "0" {
		t.Errorf("the upgrade did not restart the node: PID %s before, %s after", before, now)
	}
	if now := m.run("systemctl show -P MainPID semanode-redis"); now == gateway || now == "0" {
		t.Errorf("the upgrade did not restart the gateway: PID %s before, %s after", gateway, now)
	}
	m.run("grep 'id: n1' /etc/semanode/semanode.yaml")
	m.run("semanode get work")
	m.run("touch /root/enough")
	m.until("grep -x 0 /root/code")
	m.run("systemctl restart semanode && semanode status")

	// The settings and the data survive removal and reinstallation.
	m.run("semanode acquire kept --timeout 1h")
	m.run("dpkg -r semanode")
	m.run("grep 'id: n1' /etc/semanode/semanode.yaml")
	m.wantOutput("0 loaded units", "systemctl --failed")
	m.run("dpkg -i /root/semanode_*.deb && systemctl enable --now semanode")
	m.run("semanode get kept")

	// A purge keeps only the data, which cannot be recreated, and reports that.
	m.wantOutput("/var/lib/semanode was kept", "dpkg -P semanode")
	m.run("[ ! -e /etc/semanode ] && [ -e /var/lib/semanode/node.json ]")
	m.run("[ -z \"$(find /etc/systemd /usr -name '*semanode*')\" ]")
	m.wantOutput("0 loaded units", "systemctl --failed")
}

// The documented upgrade leaves a node alone while another is down, and restarts it once all three are healthy.
func documentedUpgrade(t *testing.T, b built) {
	const peers = "n1=127.0.0.1:7371,n2=127.0.0.1:7372,n3=127.0.0.1:7373"
	m := boot(t, b.old, b.deb, b.rpm, b.binary)
	m.run("cd /root && dpkg -i old.deb && mkdir next && mv semanode_*.deb next/semanode_0.2.0-1_amd64.deb && mv *.rpm next/semanode-0.2.0-1.x86_64.rpm")
	m.run(`printf 'id: n1\nraft-addr: 127.0.0.1:7371\ngrpc-addr: 127.0.0.1:7361\npeers: ` + peers + `\n' >>/etc/semanode/semanode.yaml`)
	startPeer := func(i int) {
		m.run(fmt.Sprintf("systemd-run --unit n%[1]d /root/semanode serve --id n%[1]d --data-dir /root/n%[1]d "+
			"--raft-addr 127.0.0.1:737%[1]d --grpc-addr 127.0.0.1:736%[1]d --peers %s", i, peers))
	}
	awaitCluster := func() { m.until("semanode status --fault-tolerant --data-dir /var/lib/semanode") }
	startPeer(2)
	startPeer(3)
	m.run("systemctl enable --now semanode")
	awaitCluster()

	// The machine has no dnf, and rpmLifecycle tests the installation itself.
	const prefix = "cd /root/next; rm -rf new; dnf() { ls \"$2\" && echo dnf was called; }\n"
	commands := docpage.Commands(t, root+"/docs/operating/install.md", "Upgrade the packages")
	deb := prefix + commands[0]
	rpm := prefix + commands[1]
	before := m.run("systemctl show -P MainPID semanode")
	m.run("systemctl stop n3")
	for _, upgrade := range []string{deb, rpm} {
		m.wantOutput("the cluster cannot lose a voter", "! {\n"+upgrade+"}")
	}
	if now := m.run("systemctl show -P MainPID semanode"); now != before {
		t.Errorf("the node was restarted while another was down: PID %s before, %s after", before, now)
	}

	startPeer(3)
	awaitCluster()
	m.wantOutput("dnf was called", rpm)
	m.run(deb)
	if now := m.run("systemctl show -P MainPID semanode"); now == before || now == "0" {
		t.Errorf("the upgrade did not restart the node: PID %s before, %s after", before, now)
	}
	awaitCluster()
}

// A failing script would leave a package half installed, and would block every upgrade of a single node.
func TestScriptsDoNotCheckFaultTolerance(t *testing.T) {
	for _, pattern := range []string{"deb/p*", "rpm/p*", "../*.service"} {
		files, err := filepath.Glob(pattern)
		if err != nil || len(files) == 0 {
			t.Fatalf("%s matches no files: %v", pattern, err)
		}
		for _, file := range files {
			text, err := os.ReadFile(file)
			testutil.Must(t, err)
			if bytes.Contains(text, []byte("fault-tolerant")) {
				t.Errorf("%s uses status --fault-tolerant", file)
			}
		}
	}
}

// The package can be installed over a manual installation that followed docs/operating/install.md.
func overManualInstall(t *testing.T, b built) {
	m := boot(t, b.binary, b.deb, root+"/deploy/semanode.service")
	m.run("cd /root\n" + docpage.Commands(t, root+"/docs/operating/install.md", "Prepare a host for a node")[0])
	m.run("echo 'data-dir: /var/lib/semanode' | install -m 640 -g semanode /dev/stdin /etc/semanode/semanode.yaml")
	m.run(configure)
	m.run("systemctl enable --now semanode && semanode acquire kept --timeout 1h")
	m.run("dpkg -i /root/semanode_*.deb")
	m.run("semanode get kept")
	m.run("rm /etc/systemd/system/semanode.service && systemctl reenable semanode")
	m.wantOutput("enabled", "systemctl is-enabled semanode")
	m.wantOutput("/lib/systemd/system/semanode.service", "systemctl show -P FragmentPath semanode")
	m.run("systemctl restart semanode && semanode get kept")
}

// rpmLifecycle tests the scripts and files of the RPM package. It uses Debian's rpm, so it cannot check
// the dependencies.
func rpmLifecycle(t *testing.T, b built) {
	m := boot(t, b.rpm)
	rpm := func(args string) string { return m.run("rpm --force-debian --nodeps " + args) }
	if out := rpm("-i /root/*.rpm"); !strings.Contains(out, "systemctl enable --now semanode") {
		t.Errorf("the installation does not print the next steps: %s", out)
	}
	m.wantOutput("disabled", "systemctl is-enabled semanode || true")
	m.wantOutput("semanode.yaml cn", "rpm -q --qf '[%{FILENAMES} %{FILEFLAGS:fflags}\\n]' semanode") // config, noreplace
	m.wantOutput("LICENCES", "rpm -q --licensefiles semanode")
	m.wantOutput("Package the upstream release", "rpm -q --changelog semanode")
	m.wantOutput("640 root semanode", "stat -c '%a %U %G' /etc/semanode/semanode.yaml")
	m.run(configure)
	m.run("systemctl enable --now semanode && semanode acquire kept --timeout 1h")

	before := m.run("systemctl show -P MainPID semanode")
	rpm("-U --replacepkgs /root/*.rpm")
	if now := m.run("systemctl show -P MainPID semanode"); now == before || now == "0" {
		t.Errorf("the upgrade did not restart the node: PID %s before, %s after", before, now)
	}
	m.run("grep 'id: n1' /etc/semanode/semanode.yaml && semanode get kept")

	m.run("rpm -e --nodeps semanode")
	m.run("grep 'id: n1' /etc/semanode/semanode.yaml.rpmsave && [ -e /var/lib/semanode/node.json ]")
	m.wantOutput("0 loaded units", "systemctl --failed")
}
