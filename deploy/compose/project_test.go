package compose_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/deploy/internal/dockertest"
)

const name = "sema-test" // the Compose project; differs from that of a real cluster on this machine

// project is the cluster that compose.yaml defines.
type project struct {
	*testing.T
	command []string // docker compose, or docker-compose
	image   string
	files   string // compose.yaml and its override files
	certs   string // directory with the client's certificate
}

func newProject(t *testing.T, command ...string) *project {
	t.Helper()
	p := &project{T: t, command: command, image: makeImages(t), files: "compose.yaml:testdata/images.yaml", certs: t.TempDir()}
	t.Cleanup(func() {
		p.compose("--profile", "job", "--profile", "monitoring", "--profile", "redis", "down", "-v", "-t", "0", "--remove-orphans")
	})
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(p.compose("logs", "--tail", "40"))
		}
	})
	return p
}

// withOldNodes returns the same project with nodes of the previous release.
func (p project) withOldNodes() *project {
	makeOldImage(p.T)
	p.image = oldImage
	return &p
}

func (p *project) env() []string {
	return append(os.Environ(), "COMPOSE_PROJECT_NAME="+name, "COMPOSE_FILE="+p.files, "SEMA_IMAGE="+p.image)
}

func (p *project) compose(args ...string) string {
	p.Helper()
	cmd := exec.Command(p.command[0], append(p.command[1:], args...)...)
	cmd.Env = p.env()
	out, err := cmd.CombinedOutput()
	if err != nil {
		p.Fatalf("%s: %v\n%s", cmd, err, out)
	}
	return string(out)
}

// container returns the ID of a service's container. Its name differs between "docker compose" and
// docker-compose.
func (p *project) container(service string) string {
	p.Helper()
	return dockertest.Docker(p, "ps", "-aq", "--filter", "label=com.docker.compose.project="+name, "--filter", "label=com.docker.compose.service="+service)
}

func (p *project) docker(command, service string) {
	p.Helper()
	dockertest.Docker(p, command, p.container(service))
}

func (p *project) network() string { return name + "_default" }

// killAndMove kills all nodes at once and restarts each with a different IP address. Docker assigns the
// lowest free address, so the start order determines the addresses.
func (p *project) killAndMove() {
	p.Helper()
	address := func(node string) netip.Addr {
		text := dockertest.Docker(p, "inspect", "-f", "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}", p.container(node))
		addr, err := netip.ParseAddr(text)
		if err != nil {
			p.Fatal(err)
		}
		return addr
	}
	nodes := []string{"n1", "n2", "n3"}
	before := map[string]netip.Addr{}
	for _, node := range nodes {
		before[node] = address(node)
	}
	slices.SortFunc(nodes, func(a, b string) int { return before[a].Compare(before[b]) })
	dockertest.Docker(p, "kill", p.container("n1"), p.container("n2"), p.container("n3"))
	for _, node := range []string{nodes[1], nodes[2], nodes[0]} {
		p.docker("start", node)
		if address(node) == before[node] {
			p.Errorf("%s has the same address as before", node)
		}
	}
}

// client returns a client on the host, configured as README.md describes.
func (p *project) client() *client.Client {
	p.Helper()
	for _, file := range []string{"ca.pem", "jobs.pem", "jobs-key.pem"} {
		dockertest.Docker(p, "cp", p.container("cert-client")+":/data/"+file, p.certs)
	}
	pair, err := tls.LoadX509KeyPair(filepath.Join(p.certs, "jobs.pem"), filepath.Join(p.certs, "jobs-key.pem"))
	if err != nil {
		p.Fatal(err)
	}
	ca, err := os.ReadFile(filepath.Join(p.certs, "ca.pem"))
	if err != nil {
		p.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	c, err := client.New(client.Config{
		Endpoints: []string{"127.0.0.1:7361", "127.0.0.1:7362", "127.0.0.1:7363"},
		TLS:       &tls.Config{Certificates: []tls.Certificate{pair}, RootCAs: roots},
	})
	if err != nil {
		p.Fatal(err)
	}
	p.Cleanup(func() { _ = c.Close() })
	return c
}

// ready waits until the nodes pass their health check.
func (p *project) ready(nodes ...string) {
	p.Helper()
	for _, node := range nodes {
		dockertest.Until(p, func() error {
			_, err := dockertest.Try(p, "exec", p.container(node), "/semanode", "status", "--ready")
			return err
		})
	}
}

// leader waits until the cluster has a leader and two followers, and returns the leader's ID.
func (p *project) leader(c *client.Client) (leader string) {
	p.Helper()
	dockertest.Until(p, func() error {
		ctx, cancel := context.WithTimeout(p.Context(), 5*time.Second)
		defer cancel()
		status, err := c.Status(ctx)
		if err != nil {
			return err
		}
		following := 0
		for _, node := range status.Nodes {
			if node.Leader {
				leader = node.ID
			} else if node.State == "follower" {
				following++
			}
		}
		if following != 2 {
			return fmt.Errorf("want two followers, got %+v", status.Nodes)
		}
		return nil
	})
	return leader
}

// job is a container that runs a command under a lock.
type job struct {
	*project
	token uint64
}

func (p *project) startJob(c *client.Client) *job {
	p.Helper()
	j := &job{project: p}
	p.compose("run", "-d", "--no-deps", "job", "sh", "-c", "sleep 600")
	dockertest.Until(p, func() error {
		info, err := c.Get(p.Context(), "nightly-backup")
		j.token = info.Token
		if err == nil && j.token == 0 {
			err = errors.New("the job has not acquired its lock")
		}
		return err
	})
	return j
}

// checkHeld fails the test if the job has exited or no longer holds the lock with its original token.
func (j *job) checkHeld(c *client.Client) {
	j.Helper()
	info, err := c.Get(j.Context(), "nightly-backup")
	state := dockertest.Docker(j, "inspect", "-f", "{{.State.Status}}", j.container("job"))
	if err != nil || info.Token != j.token || state != "running" {
		j.Fatalf("the job is %s and its lock is %+v, %v; want it running with token %d", state, info, err, j.token)
	}
}

// awaitMonitoring waits until Prometheus has scraped all nodes and loaded the alerts.
func (p *project) awaitMonitoring() {
	p.Helper()
	await := func(path, want string) {
		dockertest.Until(p, func() error {
			resp, err := http.Get("http://127.0.0.1:9090/api/v1/" + path)
			if err != nil {
				return err
			}
			defer resp.Body.Close()
			body, err := io.ReadAll(resp.Body)
			if err == nil && !strings.Contains(string(body), want) {
				err = fmt.Errorf("the response of Prometheus to %s does not contain %s: %s", path, want, body)
			}
			return err
		})
	}
	await(`query?query=count(max(max_over_time(sema_build_info{job="sema"}[5m]))by(instance))`, `"3"`) // an upgraded node has a series for each version
	await("rules", "SemaNoLeader")
}
