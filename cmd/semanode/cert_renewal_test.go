//go:build unix

package main

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/semanode/sema/internal/lib/network/loopback"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire/identity"
)

// certDir is a directory with a CA.
type certDir struct {
	t   *testing.T
	dir string
}

func newCertDir(t *testing.T) certDir {
	d := certDir{t, dataDir(t)}
	d.cert("ca").mustSucceed(t)
	return d
}

func (d certDir) cert(args string, more ...string) result {
	return semanode(d.t, append(append(strings.Fields("cert "+args), "--dir", d.dir), more...)...)
}

func (d certDir) path(name string) string { return filepath.Join(d.dir, name) }
func (d certDir) read(name string) string { return contents(d.t, d.dir)[name] }
func (d certDir) write(name, text string) { must(d.t, writeWhole(d.path(name), []byte(text), 0o600)) }

func (d certDir) load(name string) *x509.Certificate {
	pair, err := tls.LoadX509KeyPair(d.path(name+".pem"), d.path(name+"-key.pem"))
	must(d.t, err)
	return pair.Leaf
}

// expire replaces a certificate with a copy that has expired.
func (d certDir) expire(name string) {
	ca, err := tls.LoadX509KeyPair(d.path("ca.pem"), d.path("ca-key.pem"))
	must(d.t, err)
	cert := d.load(name)
	cert.NotAfter = cert.NotBefore.Add(time.Second) // certificates are backdated
	der, err := x509.CreateCertificate(rand.Reader, cert, ca.Leaf, cert.PublicKey, ca.PrivateKey)
	must(d.t, err)
	d.write(name+".pem", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})))
}

func TestCertRenewalKeepsHosts(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"node", "gateway"} {
		for flags, action := range map[string]string{
			"--force": "keeps", "--keep": "keeps", "--keep --host b": "keeps", "--force --host b": "drops",
		} {
			d := newCertDir(t)
			d.cert(kind + " a --validity 1m --host *.example.com,127.0.0.2,2001:DB8:0::1").mustSucceed(t)
			expectContains(t, d.cert(kind+" a "+flags).stderr, action, `["*.example.com" "127.0.0.2" "2001:db8::1"]`)
			for _, host := range []string{"a.example.com", "127.0.0.2", "2001:db8::1"} {
				if err := d.load("a").VerifyHostname(host); (err == nil) != (action == "keeps") {
					t.Errorf("cert %s %s %s %s, but verifying it returned %v", kind, flags, action, host, err)
				}
			}
		}
	}
}

func TestReplacedSecretsKeepOwnerAndGroupAccess(t *testing.T) {
	t.Parallel()
	uid, gid := os.Geteuid(), os.Getegid()
	if uid == 0 {
		uid, gid = 1234, 5678
	}
	d := newCertDir(t)
	for name, replace := range map[string]func() result{
		"ca-key.pem": func() result { return d.cert("ca --force") },
		"n-key.pem":  func() result { return d.cert("node n --force") },
		"c-key.pem":  func() result { return d.cert("client c --force") },
		"g-key.pem":  func() result { return d.cert("gateway g --force") },
		"token":      func() result { return semanode(t, "token", "new", "a", "--force", "--out", d.path("token")) },
	} {
		for before, want := range map[os.FileMode]os.FileMode{0o600: 0o600, 0o640: 0o640, 0o644: 0o640} {
			d.write(name, "old")
			must(t, os.Chown(d.path(name), uid, gid))
			must(t, os.Chmod(d.path(name), before))
			if r := replace(); r.code != exitOK || strings.Contains(r.stderr, "can still read") != (before != want) {
				t.Errorf("replacing %s with mode %v: %+v", name, before, r)
			}
			info, err := os.Stat(d.path(name))
			must(t, err)
			if owner := info.Sys().(*syscall.Stat_t); info.Mode() != want || int(owner.Uid) != uid || int(owner.Gid) != gid {
				t.Errorf("%s has %v %d:%d, want %v %d:%d", name, info.Mode(), owner.Uid, owner.Gid, want, uid, gid)
			}
		}
	}
}

func TestCertKeepRenewsWhenAnotherCASigns(t *testing.T) {
	t.Parallel()
	old := newCertDir(t)
	next := newCertDir(t)
	for _, kind := range []string{"node", "client", "gateway"} {
		for _, bundle := range []string{old.read("ca.pem") + next.read("ca.pem"), next.read("ca.pem") + old.read("ca.pem")} {
			source := certDir{t, dataDir(t)}
			d := certDir{t, dataDir(t)}
			keep := func(signer certDir) result {
				return d.cert(kind+" a --keep --with-ca", "--ca", source.path("ca.pem"), "--ca-key", signer.path("ca-key.pem"))
			}
			source.write("ca.pem", old.read("ca.pem"))
			keep(old).mustSucceed(t)
			before := contents(t, d.dir)
			expectContains(t, keep(next).stderr, "cannot be renewed", "does not match")
			source.write("ca.pem", bundle)
			keep(old).mustSucceed(t)
			expectContains(t, keep(next).stderr, d.path("ca.pem")+" lacks the CA that now signs")
			expectUnchanged(t, before, contents(t, d.dir))

			d.write("ca.pem", bundle)
			keep(next).mustSucceed(t)
			must(t, d.load("a").CheckSignatureFrom(next.load("ca")))
			before = contents(t, d.dir)
			keep(next).mustSucceed(t)
			expectUnchanged(t, before, contents(t, d.dir))
		}
	}
}

// The gateway warns about a node certificate, and its replacement inherits none of a node's privileges.
func TestGatewayCertificateCannotJoin(t *testing.T) {
	t.Parallel()
	d := newCertDir(t)
	d.cert("node a").mustSucceed(t)
	p, _ := startGateway(t, nil, loopback.FreeAddr(), "--listen-tls-cert", d.path("a.pem"), "--listen-tls-key", d.path("a-key.pem"))
	p.waitForStderr("can join a cluster")
	d.cert("gateway a --keep").mustSucceed(t)
	if d.load("a").VerifyHostname(identity.NodeName) == nil {
		t.Error("the certificate inherited the node name")
	}
	d.cert("gateway a --force --host " + identity.NodeName).mustSucceed(t)
	if identity.CheckNode(d.load("a")) == nil {
		t.Error("--host turned the certificate into a node's")
	}
}

func TestCertNodeReplacesOtherRolesOnlyWithForce(t *testing.T) {
	t.Parallel()
	const warning = "now lets its owner join the cluster"
	for _, kind := range []string{"client", "gateway"} {
		d := newCertDir(t)
		d.cert(kind + " a").mustSucceed(t)
		before := contents(t, d.dir)
		for _, command := range []string{"node a", "node a --keep"} {
			if r := d.cert(command); r.code != exitUsage || !strings.Contains(r.stderr, "belongs to a client or a gateway") {
				t.Errorf("cert %s after cert %s: got %+v, want a usage error that names the role", command, kind, r)
			}
			expectUnchanged(t, before, contents(t, d.dir))
		}

		expectContains(t, d.cert("node a --force").stderr, warning)
		must(t, identity.CheckNode(d.load("a")))

		for _, command := range []string{"node a --force", kind + " a --force", kind + " a --keep"} {
			if r := d.cert(command); r.code != exitOK || strings.Contains(r.stderr, warning) {
				t.Errorf("cert %s: got %+v, want success without the warning", command, r)
			}
		}
		if identity.CheckNode(d.load("a")) == nil {
			t.Errorf("cert %s --force left a node certificate", kind)
		}
	}
}

func TestCertClientWarnsIfItKeepsAnotherRole(t *testing.T) {
	t.Parallel()
	for kind, warning := range map[string]string{"node": "lets its owner join the cluster", "gateway": "cannot identify a client"} {
		d := newCertDir(t)
		d.cert(kind + " a").mustSucceed(t)
		mustBeSilent := func(command string) {
			t.Helper()
			if r := d.cert(command); r.code != exitOK || r.stderr != "" {
				t.Errorf("cert %s: got %+v, want success without a warning", command, r)
			}
		}
		mustBeSilent(kind + " a --keep")

		before := contents(t, d.dir)
		r := d.cert("client a --keep")
		if r.code != exitOK {
			t.Errorf("cert client --keep after cert %s: got %+v, want success", kind, r)
		}
		expectContains(t, r.stderr, warning, "--force")
		expectUnchanged(t, before, contents(t, d.dir))

		if r := d.cert("client a --force"); r.code != exitOK {
			t.Errorf("cert client --force after cert %s: got %+v, want success", kind, r)
		}
		mustBeSilent("client a --keep")
	}
}

// Whatever calls for a new certificate, "cert client" needs --force to replace that of a node or a gateway.
func TestCertClientReplacesOtherRolesOnlyWithForce(t *testing.T) {
	t.Parallel()
	for state, cause := range map[string]func(d certDir, kind string){
		"due":     func(d certDir, kind string) { d.cert(kind + " a --force --validity 1m").mustSucceed(d.t) },
		"expired": func(d certDir, _ string) { d.expire("a") },
		"another CA signs": func(d certDir, _ string) {
			old := d.read("ca.pem")
			d.cert("ca --force").mustSucceed(d.t)
			d.write("ca.pem", d.read("ca.pem")+old)
		},
		"unknown CA":  func(d certDir, _ string) { d.cert("ca --force").mustSucceed(d.t) },
		"damaged key": func(d certDir, _ string) { d.write("a-key.pem", "damaged") },
		"missing key": func(d certDir, _ string) { must(d.t, os.Remove(d.path("a-key.pem"))) },
	} {
		for _, kind := range []string{"node", "gateway"} {
			t.Run(kind+"/"+state, func(t *testing.T) {
				t.Parallel()
				d := newCertDir(t)
				d.cert(kind + " a").mustSucceed(t)
				cause(d, kind)
				before := contents(t, d.dir)
				r := d.cert("client a --keep")
				if r.code != exitUsage {
					t.Errorf("got %+v, want a usage error", r)
				}
				expectContains(t, r.stderr, `renew it with "cert `+kind+`"`, "--force")
				expectUnchanged(t, before, contents(t, d.dir))

				if r := d.cert("client a --keep --force"); r.code != exitOK {
					t.Errorf("got %+v with --force, want success", r)
				}
				if usages := d.load("a").ExtKeyUsage; !slices.Equal(usages, []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}) {
					t.Errorf("--force left a certificate with the usages %v, want a client's", usages)
				}
			})
		}
	}
}

func TestCertKeepRenewsExpiredCertificateOfSameRole(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"node", "client", "gateway"} {
		d := newCertDir(t)
		d.cert(kind + " a").mustSucceed(t)
		d.expire("a")
		d.cert(kind + " a --keep").mustSucceed(t)
		if end := d.load("a").NotAfter; end.Before(time.Now()) {
			t.Errorf("cert %s --keep left a certificate that expired at %v", kind, end)
		}
	}
}

const tlsFilesRejected = "TLS files rejected"

// The warning covers every file of both ports, and fails only --fault-tolerant.
func TestStatusWarnsWhileTLSFilesAreRejected(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	d := newCertDir(t)
	d.cert("node server --host 127.0.0.1").mustSucceed(t)
	d.cert("node peer").mustSucceed(t)
	d.cert("client operator").mustSucceed(t)
	d.write("client-ca.pem", d.read("ca.pem"))
	d.write("peer-ca.pem", d.read("ca.pem"))
	files := map[string]string{
		"--tls-cert": "server.pem", "--tls-key": "server-key.pem", "--tls-client-ca": "client-ca.pem",
		"--peer-tls-cert": "peer.pem", "--peer-tls-key": "peer-key.pem", "--peer-tls-ca": "peer-ca.pem",
	}
	c := newNodes(t, 3)
	var own certDir // of the last node
	for i := range c.processes {
		own = certDir{t, dataDir(t)}
		c.more = []string{"--log-level", "info"}
		for flag, name := range files {
			own.write(name, d.read(name))
			c.more = append(c.more, flag, own.path(name))
		}
		c.start(i)
	}
	for _, p := range c.processes {
		p.waitForStdout("is ready")
	}
	node := c.processes[2]
	replace := func(name, text, logged string) {
		before := strings.Count(node.stderr.String(), logged)
		own.write(name, text)
		node.signal(syscall.SIGHUP)
		node.waitForOutput(&node.stderr, logged, before+1)
	}
	status := func(flags ...string) result {
		return semanode(t, append([]string{"status", "--endpoints", strings.Join(c.grpc, ","), "--tls-ca", d.path("ca.pem"),
			"--tls-cert", d.path("operator.pem"), "--tls-key", d.path("operator-key.pem")}, flags...)...)
	}
	wantWarnings := func(want int, r result) {
		t.Helper()
		if got := strings.Count(r.stderr, tlsFilesRejected); got != want || r.code != exitOK {
			t.Errorf("got %d warnings, want %d and exit code 0: %+v", got, want, r)
		}
	}
	for _, name := range files {
		replace(name, "damaged", "failed to reload TLS files")
		wantWarnings(1, status())
		replace(name, d.read(name), "TLS files are valid again")
		wantWarnings(0, status())
	}
	testutil.Until(t, "the cluster tolerates a fault", func() bool { return status("--fault-tolerant").code == exitOK })
	replace("peer.pem", "damaged", "failed to reload TLS files")
	const unusable = "cannot lose a voter: unusable TLS files"
	testutil.Until(t, "the check blames the files", func() bool {
		r := status("--fault-tolerant", "--rpc-timeout", responseTime.String())
		return r.code == exitFailed && strings.Contains(r.stderr, unusable)
	})
	script, err := os.ReadFile("../../deploy/kubernetes/check-upgrade")
	must(t, err)
	expectContains(t, string(script), unusable) // the script must not block an upgrade that repairs the files
	replace("peer.pem", d.read("peer.pem"), "TLS files are valid again")
	status("--fault-tolerant").mustSucceed(t)
}
