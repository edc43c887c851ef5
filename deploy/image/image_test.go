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

	"github.com/semanode/sema/deploy/internal/dockertest"
	"github.com/semanode/sema/internal/testutil"
)

// hardened holds the "docker run" flags for a container with minimal privileges.
var hardened = []string{"--read-only", "--cap-drop", "ALL", "--security-opt", "no-new-privileges"}

// run starts a container from the image. The container and its volumes are removed when the test ends.
func run(t *testing.T, options []string, command ...string) (name string) {
	t.Helper()
	image := dockertest.Image(t)
	args := append(append([]string{"run", "-d"}, options...), image)
	name = dockertest.Docker(t, append(args, command...)...)
	t.Cleanup(func() { dockertest.Docker(t, "rm", "-f", "-v", name) })
	return name
}

// logs returns what a container has written to stdout and stderr.
func logs(t *testing.T, container string) string {
	t.Helper()
	out, err := exec.Command("docker", "logs", container).CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return string(out)
}

// awaitLog waits until a container's output contains text, and returns the output.
func awaitLog(t *testing.T, container, text string) string {
	t.Helper()
	dockertest.Until(t, func() error {
		if all := logs(t, container); !strings.Contains(all, text) {
			return fmt.Errorf("the output of %s does not contain %q:\n%s", container, text, all)
		}
		return nil
	})
	return logs(t, container)
}

// shell runs a command line and returns its output and exit code.
func shell(t *testing.T, line string) (string, int) {
	t.Helper()
	out, err := exec.Command("bash", "-euc", line).CombinedOutput()
	if exit, ok := errors.AsType[*exec.ExitError](err); err != nil && !ok {
		t.Fatal(err)
	} else if err != nil {
		return string(out), exit.ExitCode()
	}
	return string(out), 0
}

// The commands that "semanode dev" prints in a container work verbatim through the single published
// port, whichever node is the leader. The container exits with code 0 when Docker stops it.
func TestDevCommandsWorkInContainer(t *testing.T) {
	t.Parallel()
	dev := run(t, append(hardened[:len(hardened):len(hardened)], "-p", "127.0.0.1::7362"), "dev")
	text := awaitLog(t, dev, "semanode list")
	at := dockertest.Docker(t, "port", dev, "7362")
	commands := regexp.MustCompile(`(?m)^  ((?:curl|docker exec) .+)$`).FindAllStringSubmatch(text, -1)
	if len(commands) < 6 {
		t.Fatalf("want at least 6 example commands in\n%s", text)
	}
	for _, command := range commands {
		line := strings.ReplaceAll(command[1], "127.0.0.1:7362", at)
		out, code := shell(t, line)
		if want := map[bool]int{true: 3}[strings.Contains(line, "bob")]; code != want || out == "" {
			t.Errorf("%s: exit code %d\n%s", line, code, out)
		}
	}
	for _, leader := range []string{"n1", "n2", "n3"} {
		dockertest.Docker(t, "exec", dev, "semanode", "transfer-leadership", leader)
		if out, code := shell(t, fmt.Sprintf(`curl -sSfd '{"name": "%s", "timeout": "1m"}' http://%s/v1/acquire`, leader, at)); code != 0 {
			t.Errorf("acquire through the published port failed with leader %s: %s", leader, out)
		}
	}
	if out, code := shell(t, "curl -sSf http://"+at+"/"); code != 0 || !strings.Contains(out, "<html") {
		t.Errorf("the web UI is not served: %s", out)
	}
	dockertest.Docker(t, "exec", dev, "semanode", "status", "--ready") // the health check
	stopCleanly(t, dev)
}

// The image contains only the binary, the public CA certificates and an empty data directory.
func TestImageContents(t *testing.T) {
	t.Parallel()
	node := dockertest.Docker(t, "create", dockertest.Image(t))
	t.Cleanup(func() { dockertest.Docker(t, "rm", "-v", node) })
	out, code := shell(t, "docker diff "+node+"; docker save "+dockertest.Image(t)+" | tar -xO --wildcards '*.tar' | tar -t | sort | xargs")
	if want := "data/ etc/ etc/ssl/ etc/ssl/certs/ etc/ssl/certs/ca-certificates.crt semanode"; code != 0 || strings.TrimSpace(out) != want {
		t.Errorf("the image contains %q, want %q", out, want)
	}
}

// stopCleanly stops a container and checks that it exits with code 0.
func stopCleanly(t *testing.T, container string) {
	t.Helper()
	dockertest.Docker(t, "stop", container) // after 10 s Docker kills it, which gives code 137
	if code := dockertest.Docker(t, "inspect", "-f", "{{.State.ExitCode}}", container); code != "0" {
		t.Errorf("exit code %s\n%s", code, logs(t, container))
	}
}

// A node with minimal privileges runs as any user who owns its data directory. For any other user, the
// error names the owner.
func TestDataDirectoryOwnership(t *testing.T) {
	t.Parallel()
	serve := []string{"serve", "--id", "n1", "--raft-addr", "127.0.0.1:7373", "--grpc-addr", "127.0.0.1:7362", "--peers", "n1=127.0.0.1:7373"}
	mount := func(t *testing.T, owner int) string {
		dir := t.TempDir()
		if err := os.Chown(dir, owner, owner); err != nil {
			t.Skip(err)
		}
		return dir + ":/data"
	}
	for _, tc := range []struct {
		name      string
		owner     int // owner of the mounted host directory, or -1 for a new volume
		user      string
		wantError string
	}{
		{"default user with a new volume", -1, "", ""},
		{"arbitrary user in group 0", -1, "1000", ""},
		{"default user with its own directory", user, "", ""},
		{"other user with its own directory", 1000, "1000:1000", ""},
		{"default user with root's directory", 0, "", `/data belongs to user 0, but this process runs as user 65532: run "chown -R 65532" on /data`},
		{"default user with another user's directory", 1000, "", "or run the node as user 1000"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			options := hardened
			if tc.owner >= 0 {
				options = append(options[:len(options):len(options)], "-v", mount(t, tc.owner))
			}
			if tc.user != "" {
				options = append(options[:len(options):len(options)], "--user", tc.user)
			}
			node := run(t, options, serve...)
			if tc.wantError != "" {
				awaitLog(t, node, tc.wantError)
				return
			}
			awaitLog(t, node, "node n1 is ready")
			dockertest.Docker(t, "exec", node, "semanode", "status", "--ready")
			stopCleanly(t, node)
		})
	}
}

// The same binary produces the same OCI layout, and writing a layout replaces the previous one.
func TestLayoutIsReproducible(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	dir := t.TempDir()
	binary := filepath.Join(dir, "semanode")
	compile := exec.Command("go", "build", "-buildvcs=false", "-o", binary, ".") // any static program will do
	compile.Env = append(os.Environ(), "CGO_ENABLED=0", "GOOS=linux")
	if out, err := compile.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	layout := func(name, version string) string {
		t.Helper()
		to := filepath.Join(dir, name)
		if err := write("semanode:"+version, "", to, build{version: version}, []string{binary}); err != nil {
			t.Fatal(err)
		}
		return to
	}
	one := layout("one", "v1.2.2")
	layout("one", "v1.2.3")
	another := layout("another", "v1.2.3")
	if out, err := exec.Command("diff", "-r", one, another).CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
	foreign := filepath.Join(dir, "mine")
	if err := os.MkdirAll(filepath.Join(foreign, "photos"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := write("semanode:latest", "", foreign, build{}, []string{binary}); err == nil || !strings.Contains(err.Error(), "not empty") {
		t.Errorf("writing to a directory that is not a layout: got %v, want a \"not empty\" error", err)
	}
}

// A cluster that was started as the image's help describes keeps working after its containers get new
// IP addresses. The nodes advertise their container names and log no warnings that require no action.
func TestClusterSurvivesAddressChanges(t *testing.T) {
	t.Parallel()
	image := dockertest.Image(t)
	help := dockertest.Docker(t, "run", "--rm", image)
	_, example, _ := strings.Cut(help, "# three nodes")
	example, after, _ := strings.Cut(example, "docker exec")
	if after == "" {
		t.Fatalf("the help does not show how to start three nodes:\n%s", help)
	}
	nodes := []string{"image-n1", "image-n2", "image-n3"}
	example = "#" + strings.NewReplacer("n$i", "image-n$i", "n1", "image-n1", "n2", "image-n2", "n3", "image-n3",
		" sema", " image-sema", "/data semanode", "/data "+image).Replace(example)
	t.Cleanup(func() {
		dockertest.Docker(t, append([]string{"rm", "-f", "-v"}, nodes...)...)
		dockertest.Docker(t, append([]string{"volume", "rm"}, nodes...)...)
		dockertest.Docker(t, "network", "rm", "image-sema")
	})
	if out, code := shell(t, example); code != 0 {
		t.Fatalf("%s\n%s", example, out)
	}
	ready := func(nodes ...string) {
		t.Helper()
		for _, node := range nodes {
			dockertest.Until(t, func() error {
				_, err := dockertest.Try(t, "exec", node, "semanode", "status", "--ready")
				return err
			})
		}
	}
	status := func(node string) (leader string) {
		t.Helper()
		out := dockertest.Docker(t, "exec", node, "semanode", "status")
		for _, line := range strings.Split(out, "\n") {
			if fields := strings.Fields(line); len(fields) > 2 && fields[1] == "leader" {
				leader = fields[0]
			}
		}
		for _, name := range nodes {
			if !strings.Contains(out, " "+name+":7373 ") {
				t.Errorf("the status does not list the address %s:7373:\n%s", name, out)
			}
		}
		return leader
	}
	ready(nodes...)
	if out := logs(t, nodes[0]); !strings.Contains(out, "nodes at image-n1:7373") {
		t.Errorf("the node does not advertise its container name:\n%s", out)
	}
	dockertest.Until(t, func() error {
		if health := dockertest.Docker(t, "inspect", "-f", "{{.State.Health.Status}}", nodes[0]); health != "healthy" {
			return errors.New("the node is " + health)
		}
		return nil
	})

	// Stop the leader while a client is waiting for a lock.
	dockertest.Docker(t, "exec", nodes[0], "semanode", "acquire", "held", "--timeout", "1h")
	dockertest.Docker(t, "exec", "-d", nodes[0], "semanode", "acquire", "held", "--wait", "10m")
	leader := status(nodes[0])
	stopCleanly(t, leader)
	if out := logs(t, leader); !strings.Contains(out, "transferred leadership before shutdown") {
		t.Errorf("the leader did not transfer leadership before it stopped:\n%s", out)
	}
	dockertest.Docker(t, "start", leader)
	ready(leader)

	// Stop all nodes and start them in reverse order, so that Docker assigns different addresses.
	address := func(node string) string {
		return dockertest.Docker(t, "inspect", "-f", "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}", node)
	}
	before := address(nodes[0])
	dockertest.Docker(t, append([]string{"stop"}, nodes...)...)
	for _, node := range []string{nodes[2], nodes[1], nodes[0]} {
		dockertest.Docker(t, "start", node)
	}
	ready(nodes...)
	if address(nodes[0]) == before {
		t.Errorf("the node still has the address %s, want a new one", before)
	}
	if status(nodes[1]) == "" {
		t.Error("the cluster has no leader")
	}
	if out := dockertest.Docker(t, "exec", nodes[1], "semanode", "list", "--endpoints", "127.0.0.1:7362"); !strings.Contains(out, "held") {
		t.Errorf("the lock was lost:\n%s", out)
	}
	for _, node := range nodes {
		for _, line := range strings.Split(logs(t, node), "\n") {
			loud := strings.Contains(line, "[WARN]") || strings.Contains(line, "[ERROR]")
			if loud && !strings.Contains(line, "without TLS") && !strings.Contains(line, "waiting to join the cluster") {
				t.Errorf("%s: %s", node, line)
			}
		}
	}
}

// The health check fails while the node is unresponsive.
func TestStuckNodeBecomesUnhealthy(t *testing.T) {
	t.Parallel()
	node := run(t, []string{"--health-interval", "1s", "--health-timeout", "1s", "--health-retries", "2"}, "serve",
		"--id", "n1", "--raft-addr", "127.0.0.1:7373", "--grpc-addr", "127.0.0.1:7362", "--peers", "n1=127.0.0.1:7373")
	health := func(want string) {
		t.Helper()
		dockertest.Until(t, func() error {
			if is := dockertest.Docker(t, "inspect", "-f", "{{.State.Health.Status}}", node); is != want {
				return fmt.Errorf("the node is %s, want %s", is, want)
			}
			return nil
		})
	}
	health("healthy")
	dockertest.Docker(t, "kill", "-s", "STOP", node) // PID 1 of a container cannot be stopped from inside it
	health("unhealthy")
	dockertest.Docker(t, "kill", "-s", "CONT", node)
	health("healthy")
}
