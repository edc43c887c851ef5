package compose_test

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema/deploy/internal/dockertest"
	"github.com/semanode/sema/deploy/internal/docpage"
	"github.com/semanode/sema/internal/testutil"
)

// TestDocumentedCommands runs the Compose commands in README.md, from the first start to the final cleanup.
func TestDocumentedCommands(t *testing.T) {
	dockertest.Need(t)
	if out, err := exec.Command("docker", "compose", "version").CombinedOutput(); err != nil {
		testutil.Missing(t, "DOCKER", "the documented commands need Compose 2 or later: %s", out)
	}
	sh := newShell(newProject(t, "docker", "compose"))

	sh.wantOutput("leader", "cd ../..\n"+sh.docCommands("Docker Compose"))
	dockertest.Docker(t, "cp", sh.container("n1")+":/semanode", sh.dir)
	onHost := sh.docCommands("Connect from the host")
	sh.wantOutput("holding the lock", onHost)
	sh.runJobs()

	_, common, _ := strings.Cut(docpage.Commands(t, "../../docs/clients/cli.md", "Common commands")[0], "\n\n") // drop the lines that set the addresses
	sh.run(`printf '#!/bin/sh\necho "$0 has run"\n' | tee backup.sh >export.sh; chmod +x backup.sh export.sh`)
	const acquired = `--token "$(semanode get nightly-backup | sed -n 's/.*token: *//p')"`
	sh.wantOutput("./backup.sh has run\n./export.sh has run\n", onHost+strings.Replace(common, "--token 1799156798482913", acquired, 1))

	sh.run(onHost + "semanode acquire kept --owner accounting --timeout 1h")
	sh.run(sh.docCommands("Start Prometheus and Grafana"))

	sh.run("docker tag $SEMA_IMAGE $SEMA_IMAGE-next")
	previous := sh.image
	sh.image += "-next"
	sh.docker("stop", "n3")
	sh.wantOutput("the cluster cannot lose a voter", "! {\n"+sh.docCommands("Upgrade the containers")+"} 2>&1")
	sh.wantOutput(strings.Repeat(previous+"\n", 2), "docker compose ps --format '{{.Image}}' n1 n2")
	sh.docker("start", "n3")
	sh.ready("n3")
	sh.run(sh.docCommands("Upgrade the containers"))
	sh.wantOutput(strings.Repeat(sh.image+"\n", 3), "docker compose ps --format '{{.Image}}' n1 n2 n3")

	sh.run("docker compose rm -sf n3; docker volume rm " + name + "_n3; docker compose up -d --no-deps n3")
	sh.run(sh.docCommands("Replace a lost Docker volume"))
	sh.ready("n3")

	sh.restoreFromSurvivor()

	before := sh.run("cat certs/jobs.pem")
	sh.run(sh.docCommands("Renew the certificates"))
	sh.wantOutput("accounting", onHost+"semanode get kept")
	if sh.run("cat certs/jobs.pem") == before {
		t.Error("the client certificate was not renewed")
	}

	sh.run(sh.docCommands("Start the Redis gateway"))
	dockertest.Until(t, func() error { return checkGatewayOwner(t, "kept", "accounting") })

	sh.run(sh.docCommands("Stop the cluster"))
	for _, kind := range []string{"container ls -a", "volume ls", "network ls"} {
		if left := sh.run("docker " + kind + " -q --filter label=com.docker.compose.project=" + name); left != "" {
			t.Errorf("docker %s still shows\n%s", kind, left)
		}
	}
}

// runJobs checks that the documented jobs get clock tokens.
func (sh shell) runJobs() {
	out := sh.run(sh.docCommands("Run a job in a container"))
	if !regexp.MustCompile(`backing up under token \d{16}\nunder token \d{16}\n`).MatchString(out) {
		sh.Fatalf("the jobs printed\n%s\nwant two clock tokens", out)
	}
}

// restoreFromSurvivor loses two volumes, and checks that a lock which is newer than the last backup survives.
func (sh shell) restoreFromSurvivor() {
	steps := sh.docBlocks("Back up and restore the volumes")
	backUp, saveSurvivor, restore := steps[0], steps[1], steps[2]
	sh.run(backUp)
	sh.run("docker compose exec n3 semanode acquire late --owner billing --timeout 1h")
	sh.run("until docker compose exec n3 semanode get late --stale; do sleep 0.1; done")
	sh.run("docker compose rm -sf n1 n2; docker volume rm " + name + "_n1 " + name + "_n2")

	sh.wantOutput("failed", "set +e\n"+backUp+"[ $? = 0 ] || echo failed")
	sh.wantOutput("accounting", "semanode snapshot inspect --holds sema.backup")

	sh.run(saveSurvivor + restore)
	sh.wantOutput("accounting", "docker compose exec n1 semanode get kept")
	sh.wantOutput("billing", "docker compose exec n1 semanode get late")
}

// checkGatewayOwner fails the test if the gateway reports that owner does not hold the lock. It returns an error if
// the gateway cannot respond yet.
func checkGatewayOwner(t *testing.T, name, owner string) error {
	conn, err := net.Dial("tcp", "127.0.0.1:6390")
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(testutil.Timeout)); err != nil {
		return err
	}
	if _, err := fmt.Fprintf(conn, "*2\r\n$3\r\nGET\r\n$%d\r\n%s\r\n", len(name), name); err != nil {
		return err
	}
	reply := make([]byte, 256)
	n, err := conn.Read(reply)
	switch got := string(reply[:n]); {
	case err != nil:
		return err
	case strings.HasPrefix(got, "-"):
		return fmt.Errorf("GET %s returned the error %q", name, got)
	case !strings.Contains(got, owner):
		t.Fatalf("GET %s returned %q, want %s", name, got, owner)
	}
	return nil
}

// shell runs the documented commands in a copy of deploy/compose.
type shell struct {
	*project
	dir string
}

func newShell(p *project) shell {
	p.Helper()
	deploy := filepath.Join(p.TempDir(), "deploy")
	for _, dir := range []string{"compose", "prometheus", "grafana"} {
		if err := os.CopyFS(filepath.Join(deploy, dir), os.DirFS("../"+dir)); err != nil {
			p.Fatal(err)
		}
	}
	return shell{p, filepath.Join(deploy, "compose")}
}

// docCommands returns all commands in a section of README.md.
func (sh shell) docCommands(section string) string {
	sh.Helper()
	return strings.Join(sh.docBlocks(section), "")
}

// docBlocks returns the code blocks in a section of README.md. It renames the volumes, so that the
// test cannot touch those of a real cluster.
func (sh shell) docBlocks(section string) []string {
	sh.Helper()
	blocks := docpage.Commands(sh, "README.md", section)
	for i, block := range blocks {
		blocks[i] = strings.ReplaceAll(block, "sema_", name+"_")
	}
	return blocks
}

// run runs commands and returns their standard output. It fails the test if a command fails.
func (sh shell) run(commands string) string {
	sh.Helper()
	ctx, cancel := context.WithTimeout(sh.Context(), 2*time.Minute)
	defer cancel()
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, "sh", "-ec", commands)
	cmd.Dir = sh.dir
	cmd.Stderr = &stderr
	cmd.WaitDelay = time.Second
	cmd.Env = append(sh.env(), "PATH="+sh.dir+":"+os.Getenv("PATH"))
	out, err := cmd.Output()
	if err != nil {
		sh.Fatalf("%s\n%v\n%s%s", commands, err, out, &stderr)
	}
	return string(out)
}

// wantOutput runs commands and checks that their output contains want.
func (sh shell) wantOutput(want, commands string) {
	sh.Helper()
	if out := sh.run(commands); !strings.Contains(out, want) {
		sh.Errorf("%s\nprinted\n%s\nwant it to contain %q", commands, out, want)
	}
}
