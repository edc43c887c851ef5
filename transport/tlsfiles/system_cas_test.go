package tlsfiles_test

import (
	"crypto/tls"
	"testing"

	"github.com/semanode/sema/internal/testutil/pkitest"
	"github.com/semanode/sema/transport/tlsfiles"
)

func opens(cfg tlsfiles.Config) bool {
	files, err := tlsfiles.Open(cfg)
	return err == nil && files.Close() == nil
}

func TestOnlyClientsCanOptInToSystemCAs(t *testing.T) {
	dir := newTLSDir(t)
	dir.put(pkitest.New(t).Issue(nil), nil)
	for _, c := range []struct {
		use              tlsfiles.Use
		systemCAs, opens bool
	}{
		{tlsfiles.Client, true, true},
		{tlsfiles.Client, false, false},
		{tlsfiles.Node, true, false},
		{tlsfiles.Node, false, false},
		{tlsfiles.Server, true, false},
	} {
		cfg := tlsfiles.Config{Cert: dir.path("cert.pem"), Key: dir.path("key.pem"), Use: c.use, SystemCAs: c.systemCAs}
		if opens(cfg) != c.opens {
			t.Errorf("got the opposite of %+v", c)
		}
	}
}

// Without a CA, a client would trust the system's CAs, and a server would not require client certificates.
func TestBadCAFileIsNeverIgnored(t *testing.T) {
	dir := newTLSDir(t)
	pair := pkitest.New(t).Issue(nil)
	for _, text := range []string{"", "\n", "text", "\ufeff", "\xff\xfe", string(pair.Cert)} {
		dir.put(pair, []byte(text))
		for _, use := range []tlsfiles.Use{tlsfiles.Client, tlsfiles.Server, tlsfiles.Node} {
			cfg := dir.config()
			cfg.Use = use
			cfg.SystemCAs = use == tlsfiles.Client
			if opens(cfg) {
				t.Errorf("use %d accepts the CA file %.20q", use, text)
			}
		}
	}
}

func TestListenersAndPeersRequireTLS13(t *testing.T) {
	dir := newTLSDir(t)
	ca := pkitest.New(t)
	dir.put(ca.Issue(nil), ca.PEM)
	files := dir.open()
	server, err := files.Server().GetConfigForClient(nil)
	if err != nil {
		t.Fatal(err)
	}
	if server.MinVersion != tls.VersionTLS13 || files.Current().MinVersion != tls.VersionTLS13 {
		t.Errorf("the minimum is %x for listeners and %x for peers", server.MinVersion, files.Current().MinVersion)
	}
}
