//go:build unix

package main

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/transport/tlsfiles"
)

// "Set up a secure cluster" results in three nodes that admit only clients with TLS, a token and the permission. The
// production checklist continues with those nodes.
func TestDocumentedSecureCluster(t *testing.T) {
	t.Parallel()
	doc := newDocRunner(t)
	doc.program("runuser", `shift 3; exec "$@"`)
	doc.program("systemctl", `echo "$*" >> `+systemctlCalls)
	doc.program("useradd", "")
	doc.program("chown", `test -d "$3"`)
	printed := doc.run("exec 2>&1\n" + doc.block("security.md", "cert node nodes"))
	hashes := regexp.MustCompile(`sha256:\w+`).FindAllString(printed, -1)
	if len(hashes) != 2 || strings.Contains(printed, "command failed") {
		t.Fatalf("want two hashes and no error:\n%s", printed)
	}
	withHashes := strings.NewReplacer("BILLING_HASH", hashes[0], "OPERATOR_HASH", hashes[1])
	doc.run(withHashes.Replace(doc.block("security.md", "cat > access.yaml")))
	var hosts []*secureHost
	for i := range 3 {
		hosts = append(hosts, newSecureHost(doc, i))
	}
	waitForHosts(hosts)

	expectContains(t, doc.run(doc.block("security.md", "--token-file billing.token")), "leader", "follower", "ACQUIRED")
	expectContains(t, doc.run("semanode snapshot inspect sema.backup --holds"), "billing/1")
	digits := doc.run(`semanode lock billing/3 --token-file billing.token --tls-ca ca.pem --endpoints ` +
		doc.localize("10.0.0.1:7362") + ` -- sh -c 'echo ${#SEMA_TOKEN} digits'`)
	expectContains(t, digits, "16 digits") // a clock token
	expectContains(t, doc.run("semanode status --data-dir "+doc.data+"-n1"), "leader")
	for i := range hosts {
		acquire := doc.localize(fmt.Sprintf("semanode acquire --tls-ca ca.pem --endpoints 10.0.0.%d:7362 ", i+1))
		expectContains(t, doc.run(acquire+"billing/2 2>&1", "billing/2"), "not identified")
		expectContains(t, doc.run(acquire+"other --token-file billing.token 2>&1", "other"), "denied")
	}

	checkMonitoringStep(doc, hosts)
	checkBackupStep(doc)
	checkFailureRehearsal(doc, hosts[0])
	checkRestoreRehearsal(doc, hosts)
}

// documentedCertificates runs the commands that create a cluster's certificates.
func documentedCertificates(t *testing.T) (*docRunner, certDir) {
	doc := newDocRunner(t)
	doc.run(doc.block("security.md", "cert node n1"))
	return doc, certDir{t, doc.dir}
}

// holdLock acquires a lock. The returned function checks that the holder can still renew it, and that another client
// sees all nodes healthy and can acquire only other locks.
func (c *nodes) holdLock(holder *client.Client) (check func(other *client.Client)) {
	t := c.t
	held, err := holder.Acquire(testContext(t), "held", "holder", time.Hour)
	must(t, err)
	return func(other *client.Client) {
		t.Helper()
		c.waitCaughtUp(other)
		_, err := holder.TouchToken(testContext(t), "held", held.Token)
		must(t, err)
		for name, want := range map[string]bool{"held": false, "free": true} {
			info, err := other.Acquire(testContext(t), name, "other", time.Hour)
			if err != nil || (info.Status == sema.Acquired) != want {
				t.Fatalf("acquire %s: %v, %v", name, info.Status, err)
			}
		}
		must(t, other.Release(testContext(t), "free"))
		for _, node := range c.status(other).Nodes {
			if node.Warnings != "" {
				t.Errorf("%s warns: %s", node.ID, node.Warnings)
			}
		}
	}
}

// Open connections hide a wrong certificate, so each step is followed by a restart of the leader and a new client.
func TestDocumentedCAReplacementKeepsLocks(t *testing.T) {
	t.Parallel()
	doc, d := documentedCertificates(t)
	c := newNodes(t, 3)
	startNode := func(i int) {
		c.more = []string{"--tls-cert", d.path(localID(i) + ".pem"), "--tls-key", d.path(localID(i) + "-key.pem"),
			"--tls-client-ca", d.path("ca.pem"), "--peer-tls-ca", d.path("ca.pem"), "--log-level", "info"}
		c.start(i)
	}
	for i := range c.processes {
		startNode(i)
	}
	files, err := tlsfiles.Open(tlsfiles.Config{Use: tlsfiles.Client, CA: d.path("ca.pem"), Cert: d.path("jobs.pem"), Key: d.path("jobs-key.pem")})
	must(t, err)
	defer files.Close()
	dial := func() *client.Client {
		cl, err := client.New(client.Config{Endpoints: c.grpc, Credentials: files.Credentials("")})
		must(t, err)
		t.Cleanup(func() { cl.Close() })
		return cl
	}
	check := c.holdLock(dial())
	old := d.read("ca.pem")
	for _, step := range []string{"cert ca --dir new", "mv new/ca-key.pem", "mv new/ca.pem"} {
		for _, p := range c.processes {
			p.waitForOutput(&p.stderr, "loaded certificate", 2) // renew counts these lines
		}
		(&tlsCluster{nodes: c}).renew(files, func() { doc.run(doc.block("security.md", step)) })
		leader := c.leader(dial())
		c.processes[leader].kill()
		startNode(leader)
		check(dial())
	}
	if strings.Contains(d.read("ca.pem"), old) {
		t.Error("the old CA is still trusted")
	}
}

func TestDocumentedSwitchToPeerTLSKeepsLocks(t *testing.T) {
	t.Parallel()
	doc, d := documentedCertificates(t)
	doc.program("runuser", `shift 3; exec "$@"`)
	c := startNodes(t, 3)
	check := c.holdLock(c.client())
	for i := range c.processes {
		id := localID(i)
		config := ""
		for args := c.args(i)[1:]; len(args) > 0; args = args[2:] {
			config += strings.TrimPrefix(args[0], "--") + ": " + args[1] + "\n"
		}
		d.write(id+".yaml", config)
		own := strings.NewReplacer("/etc/semanode", d.dir, "semanode.yaml", id+".yaml", "n1", id)
		doc.run(own.Replace(doc.block("security.md", "peer-tls-cert:")))
	}
	for _, p := range c.processes {
		p.signal(syscall.SIGTERM)
	}
	for _, p := range c.processes {
		p.result()
	}
	for i := range c.processes {
		c.processes[i] = start(t, "serve", "--config", d.path(localID(i)+".yaml"), "--log-level", "info")
	}
	check(c.client())
	for _, p := range c.processes {
		p.waitForStderr("loaded certificate")
	}
}

func TestDocumentedGatewayCertificate(t *testing.T) {
	t.Parallel()
	needPrograms(t, "openssl")
	doc, d := documentedCertificates(t)
	doc.env = []string{endpointsEnv + "=" + startEmbeddedNode(t).GRPCAddr()}
	p := doc.begin(strings.Replace(doc.block("redis.md", "cert gateway"), "semanode redis-gateway", "exec semanode redis-gateway", 1))
	p.waitForStdout("is ready")
	roots := x509.NewCertPool()
	roots.AddCert(d.load("ca"))
	conn, err := tls.Dial("tcp", doc.localize("10.0.0.9:6390"), &tls.Config{RootCAs: roots})
	must(t, err)
	redis := newRedisConn(t, conn)
	redis.want("+OK", "AUTH "+d.read("password"))
	redis.want("+OK", "SET job me NX PX 60000")
	if log := p.stop().stderr; strings.Contains(log, "can join") {
		t.Errorf("the gateway warns about its certificate: %s", log)
	}
}
