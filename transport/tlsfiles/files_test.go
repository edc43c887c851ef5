package tlsfiles_test

import (
	"bytes"
	"crypto/tls"
	"encoding/pem"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"go.uber.org/goleak"

	"github.com/semanode/sema/internal/lib/network/pki"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/testutil/pkitest"
	"github.com/semanode/sema/transport/tlsfiles"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// tlsDir is a directory with the TLS files of a node. It also collects the log.
type tlsDir struct {
	t   *testing.T
	dir string
	log *bytes.Buffer
	mu  sync.Mutex
}

func newTLSDir(t *testing.T) *tlsDir { return &tlsDir{t: t, dir: t.TempDir(), log: &bytes.Buffer{}} }

func (f *tlsDir) Write(p []byte) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.log.Write(p)
}

// takeLog returns what was logged since its last call.
func (f *tlsDir) takeLog() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	text := f.log.String()
	f.log.Reset()
	return text
}

func (f *tlsDir) path(name string) string { return filepath.Join(f.dir, name) }

func (f *tlsDir) put(pair pki.Pair, ca []byte) {
	f.t.Helper()
	pkitest.Write(f.t, f.path("cert.pem"), pair.Cert)
	pkitest.Write(f.t, f.path("key.pem"), pair.Key)
	if ca != nil {
		pkitest.Write(f.t, f.path("ca.pem"), ca)
	}
}

func (f *tlsDir) config() tlsfiles.Config {
	return tlsfiles.Config{Cert: f.path("cert.pem"), Key: f.path("key.pem"), CA: f.path("ca.pem"), Use: tlsfiles.Node,
		Logger: hclog.New(&hclog.LoggerOptions{Output: f})}
}

func (f *tlsDir) open() *tlsfiles.Files {
	f.t.Helper()
	files, err := tlsfiles.Open(f.config())
	if err != nil {
		f.t.Fatal(err)
	}
	f.t.Cleanup(func() { files.Close() })
	return files
}

// The files are renewed, corrupted and repaired.
func TestFilesAreWatched(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca := pkitest.New(t)
		dir := newTLSDir(t)
		dir.put(ca.Issue(nil), ca.PEM)
		files := dir.open()
		defer files.Close()
		first := files.Leaf().SerialNumber
		want := func(what, log string, lines int) {
			t.Helper()
			time.Sleep(3 * tlsfiles.PollEvery) // several polls, which must log only once
			synctest.Wait()
			logged := dir.takeLog()
			if !strings.Contains(logged, log) || strings.Count(logged, "\n") != lines {
				t.Errorf("%s: want %d lines with %q, got %q", what, lines, log, logged)
			}
		}
		want("at the start", "serial="+first.Text(16), 1)
		want("nothing happens", "", 0)

		next := ca.Issue(nil)
		pkitest.Write(t, dir.path("cert.pem"), next.Cert)
		want("a certificate without its key", "private key does not match", 1)
		if files.Leaf().SerialNumber.Cmp(first) != 0 {
			t.Error("a certificate is in use without its key")
		}
		pkitest.Write(t, dir.path("key.pem"), next.Key)
		want("the key, too", "loaded certificate", 1)
		if files.Leaf().SerialNumber.Cmp(first) == 0 {
			t.Error("the renewed certificate is not used")
		}

		for name, bad := range map[string][]byte{"empty": {}, "half": next.Cert[:len(next.Cert)/2], "something else": []byte("hello"),
			"too large": append(bytes.Repeat([]byte("\n"), 1<<20), next.Cert...)} {
			pkitest.Write(t, dir.path("cert.pem"), bad)
			want(name, "failed to reload", 1)
			if files.Reload() == nil {
				t.Errorf("%s: Reload returned nil", name)
			}
			pkitest.Write(t, dir.path("cert.pem"), next.Cert)
			want("repaired", "valid again and unchanged", 1)
		}
		if err := os.Remove(dir.path("ca.pem")); err != nil {
			t.Fatal(err)
		}
		want("a missing file", "no such file", 1)
		other := pkitest.New(t)
		pkitest.Write(t, dir.path("ca.pem"), append(bytes.Clone(ca.PEM), other.PEM...))
		want("two authorities", "loaded certificate", 1)
		if files.Reload() != nil || len(dir.takeLog()) > 0 {
			t.Error("reloading unchanged files failed or was logged")
		}
	})
}

// Kubernetes updates a mounted secret by replacing the symbolic link that leads to its files.
func TestReloadFollowsSwappedSymlink(t *testing.T) {
	ca := pkitest.New(t)
	dir := newTLSDir(t)
	version := func(name string) *secretVersion {
		at := &secretVersion{dir.path(name)}
		if err := os.Mkdir(at.dir, 0o700); err != nil {
			t.Fatal(err)
		}
		pair := ca.Issue(nil)
		for file, data := range map[string][]byte{"cert.pem": pair.Cert, "key.pem": pair.Key, "ca.pem": ca.PEM} {
			pkitest.Write(t, filepath.Join(at.dir, file), data)
		}
		return at
	}
	version("..one").link(t, dir.path("..data"))
	for _, file := range []string{"cert.pem", "key.pem", "ca.pem"} {
		if err := os.Symlink(filepath.Join("..data", file), dir.path(file)); err != nil {
			t.Fatal(err)
		}
	}
	files := dir.open()
	before := files.Leaf()
	version("..two").link(t, dir.path("..data"))
	if err := files.Reload(); err != nil {
		t.Fatal(err)
	}
	if files.Leaf().Equal(before) {
		t.Error("the previous certificate is still in use")
	}
}

type secretVersion struct{ dir string }

func (f *secretVersion) link(t *testing.T, at string) {
	t.Helper()
	if err := os.Symlink(filepath.Base(f.dir), at+".tmp"); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(at+".tmp", at); err != nil {
		t.Fatal(err)
	}
}

// The log warns before and after a certificate expires. The test reloads the files once an hour.
func TestExpiryIsLogged(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ca := pkitest.New(t)
		dir := newTLSDir(t)
		now := time.Now()
		dir.put(ca.Issue(func(r *pki.Request) { r.From, r.To = now, now.Add(72*time.Hour) }), ca.PEM)
		files := dir.open()
		files.Close() // stops the polling, so that only the test reloads
		dir.takeLog()
		reload := func() {
			t.Helper()
			if err := files.Reload(); err != nil {
				t.Fatal(err)
			}
		}
		for _, tc := range []struct {
			from, to int // hours after the start
			lines    int
			want     string
		}{
			{0, 47, 0, ""},
			{47, 64, 1, "[WARN]"}, // the last third of its validity
			{64, 71, 1, "[ERROR]"},
			{71, 97, 2, "has expired"}, // once a day
		} {
			for range tc.to - tc.from {
				time.Sleep(time.Hour)
				reload()
			}
			logged := dir.takeLog()
			if n := strings.Count(logged, "\n"); n != tc.lines || !strings.Contains(logged, tc.want) {
				t.Errorf("from hour %d to %d: want %d lines with %q, got %d: %s", tc.from, tc.to, tc.lines, tc.want, n, logged)
			}
		}
		dir.put(ca.Issue(func(r *pki.Request) { r.From, r.To = time.Now(), time.Now().Add(2400*time.Hour) }), nil)
		reload()
		if logged := dir.takeLog(); strings.Contains(logged, "expired") || !strings.Contains(logged, "loaded certificate") {
			t.Errorf("after the renewal, got log %q", logged)
		}
	})
}

func TestExpiryOfIntermediateIsLogged(t *testing.T) {
	dir := newTLSDir(t)
	dir.put(pkitest.Chain(t, time.Hour, time.Minute, time.Hour))
	dir.open()
	if logged := dir.takeLog(); !strings.Contains(logged, "renew it") || !strings.Contains(logged, "CN=intermediate") {
		t.Errorf("got log %q, want a warning about the intermediate CA", logged)
	}
}

// Open reports the errors of all files at once.
func TestOpenReportsAllErrors(t *testing.T) {
	ca := pkitest.New(t)
	good := ca.Issue(nil)
	late := ca.Issue(func(r *pki.Request) { r.From, r.To = time.Now().Add(-time.Hour), time.Now().Add(-time.Minute) })
	early := ca.Issue(func(r *pki.Request) { r.From = time.Now().Add(time.Hour) })
	client := ca.Issue(pkitest.AsClient)
	for _, tc := range []struct {
		name          string
		cert, key, ca []byte // nil if there is no file
		use           tlsfiles.Use
		want          []string
	}{
		{"good", good.Cert, good.Key, ca.PEM, tlsfiles.Node, nil},
		{"no file", nil, nil, nil, tlsfiles.Node, []string{"certificate: open", "key: ", "CA certificate: "}},
		{"expired and no authority", late.Cert, late.Key, good.Cert, tlsfiles.Node, []string{"cert.pem", "expired at", "ca.pem", "is not a CA certificate"}},
		{"not yet valid", early.Cert, early.Key, ca.PEM, tlsfiles.Node, []string{"is not valid before", "check the system clock"}},
		{"another key", good.Cert, late.Key, ca.PEM, tlsfiles.Node, []string{"key.pem", "does not match"}},
		{"client certificate for a node", client.Cert, client.Key, ca.PEM, tlsfiles.Node, []string{"do not include node.sema", "not valid for server authentication"}},
		{"client certificate for a server", client.Cert, client.Key, ca.PEM, tlsfiles.Server, []string{"not valid for server authentication", "set Use to tlsfiles.Client"}},
		{"client certificate for a client", client.Cert, client.Key, ca.PEM, tlsfiles.Client, nil},
		{"a key among the authorities", good.Cert, good.Key, append(bytes.Clone(ca.PEM), good.Key...), tlsfiles.Node, []string{"private key"}},
		{"truncated CA file", good.Cert, good.Key, append(bytes.Clone(ca.PEM), ca.PEM[:50]...), tlsfiles.Node, []string{"ends in the middle"}},
		{"text", []byte("a"), []byte("b"), []byte("c"), tlsfiles.Node, []string{"cert.pem", "no PEM certificate"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			dir := newTLSDir(t)
			for name, data := range map[string][]byte{"cert.pem": tc.cert, "key.pem": tc.key, "ca.pem": tc.ca} {
				if data != nil {
					pkitest.Write(t, dir.path(name), data)
				}
			}
			cfg := dir.config()
			cfg.Use = tc.use
			files, err := tlsfiles.Open(cfg)
			if err == nil {
				files.Close()
			}
			if (err == nil) != (tc.want == nil) {
				t.Fatal(err)
			}
			for _, want := range tc.want {
				if !strings.Contains(err.Error(), want) {
					t.Errorf("want %q in %v", want, err)
				}
			}
		})
	}
}

// New connections use the renewed certificate and CA.
func TestServerUsesReloadedFiles(t *testing.T) {
	before := pkitest.New(t)
	after := pkitest.New(t)
	dir := newTLSDir(t)
	dir.put(before.Issue(nil), before.PEM)
	files := dir.open()
	lis, err := tls.Listen("tcp", "127.0.0.1:0", files.Server())
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		for {
			conn, err := lis.Accept()
			if err != nil {
				return
			}
			_, _ = io.WriteString(conn, "hello")
			conn.Close()
		}
	}()
	defer func() { lis.Close(); <-done }()
	try := func(server, client *pkitest.CA) error {
		config := client.Config(pkitest.AsClient)
		config.RootCAs = server.Pool()
		raw, err := net.Dial("tcp", lis.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer raw.Close()
		config.ServerName = "127.0.0.1"
		conn := tls.Client(raw, config)
		_ = conn.SetDeadline(time.Now().Add(10 * time.Second))
		_, err = io.ReadFull(conn, make([]byte, 5))
		return err
	}
	if err := try(before, before); err != nil {
		t.Fatal(err)
	}
	if try(before, after) == nil || try(after, before) == nil {
		t.Fatal("a certificate from another CA was accepted")
	}
	dir.put(after.Issue(nil), after.PEM)
	if err := files.Reload(); err != nil {
		t.Fatal(err)
	}
	if err := try(after, after); err != nil {
		t.Fatal(err)
	}
	if try(after, before) == nil {
		t.Fatal("the previous CA is still trusted")
	}
}

// PEM files may have Windows or Mac line endings and a byte order mark. For a DER file, the error
// explains how to convert it.
func TestOpenAcceptsPEMVariants(t *testing.T) {
	f := newTLSDir(t)
	ca := pkitest.New(t)
	pair := ca.Issue(nil)
	saved := func(data []byte, mark, end string) []byte {
		return []byte(mark + strings.ReplaceAll(string(data), "\n", end))
	}
	for _, as := range []struct{ mark, end string }{{"", "\n"}, {"\ufeff", "\r\n"}, {"", "\r"}} {
		f.put(pki.Pair{Cert: saved(pair.Cert, as.mark, as.end), Key: saved(pair.Key, as.mark, as.end)}, saved(ca.PEM, as.mark, as.end))
		files, err := tlsfiles.Open(f.config())
		if err != nil {
			t.Errorf("%q: %v", as, err)
			continue
		}
		_ = files.Close()
	}
	der, _ := pem.Decode(pair.Cert)
	f.put(pki.Pair{Cert: der.Bytes, Key: pair.Key}, ca.PEM)
	if _, err := tlsfiles.Open(f.config()); err == nil || !strings.Contains(err.Error(), "openssl x509 -inform der") {
		t.Errorf("DER: %v", err)
	}
}

func TestReloadAfterChdir(t *testing.T) {
	ca := pkitest.New(t)
	dir := newTLSDir(t)
	dir.put(ca.Issue(nil), ca.PEM)
	t.Chdir(dir.dir)
	files, err := tlsfiles.Open(tlsfiles.Config{Cert: "cert.pem", Key: "key.pem", CA: "ca.pem", Use: tlsfiles.Node})
	if err != nil {
		t.Fatal(err)
	}
	defer files.Close()
	before := files.Leaf()
	t.Chdir(t.TempDir())
	dir.put(ca.Issue(nil), ca.PEM)
	if err := files.Reload(); err != nil || files.Leaf().Equal(before) {
		t.Errorf("the renewed certificate was not loaded: %v", err)
	}
}
