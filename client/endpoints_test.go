// This setting lets systemCA replace the system's CAs on every platform.
//go:debug x509usefallbackroots=1

package client_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/lib/network/pki"
	"github.com/semanode/sema/internal/server/access"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/testutil/pkitest"
	"github.com/semanode/sema/internal/wire/identity"
	"github.com/semanode/sema/transport"
)

var installedCA *pkitest.CA

// systemCA returns the only CA that the system trusts. It must be called in virtual time, in which the CA is valid.
func systemCA(t *testing.T) *pkitest.CA {
	if installedCA == nil {
		installedCA = pkitest.New(t)
		x509.SetFallbackRoots(installedCA.Pool())
	}
	return installedCA
}

// proxyTLS returns the configuration of a server that offers only TLS 1.2.
func proxyTLS(ca *pkitest.CA, host string) *tls.Config {
	config := ca.Config(func(r *pki.Request) { r.Hosts = []string{host} })
	config.MinVersion = tls.VersionTLS12
	config.MaxVersion = tls.VersionTLS12
	return config
}

// callError makes a call with a new client. It returns nil if a node has responded.
func callError(t *testing.T, cfg client.Config) error {
	if cfg.Logger == nil {
		cfg.Logger = warningsTo(t.Output())
	}
	_, err := dialWith(t, cfg).Get(withTimeout(t, 5*time.Second), "a")
	if errors.Is(err, sema.ErrNotFound) {
		return nil
	}
	return err
}

func TestEndpointSelectsPortAndTLS(t *testing.T) {
	for endpoint, want := range map[string]struct {
		port string
		tls  bool
	}{
		"locks.test": {"7362", false}, "locks.test:1": {"1", false}, "http://locks.test": {"80", false},
		"https://locks.test/": {"443", true}, "https://locks.test:1": {"1", true},
		"grpcs://locks.test": {"7362", true}, "tls://locks.test": {"7362", true},
	} {
		for _, serverTLS := range []bool{false, true} {
			t.Run(fmt.Sprint(endpoint, " ", serverTLS), virtual(func(t *testing.T) {
				var server *tls.Config
				if serverTLS {
					server = proxyTLS(systemCA(t), "locks.test")
				}
				serveWithTLS(t, "locks.test:"+want.port, server)
				fromEnv := configFrom(t, variables{"ENDPOINTS": endpoint})
				for _, cfg := range []client.Config{fromEnv, {Endpoints: client.EndpointsFromEnv()}} {
					if err := callError(t, cfg); (err == nil) != (serverTLS == want.tls) {
						t.Errorf("%v: got %v", cfg.Endpoints, err)
					}
				}
			}))
		}
	}
}

func TestVariablesSelectTrustedCAs(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		t.Chdir(t.TempDir())
		private := pkitest.New(t)
		pair := private.Issue(pkitest.AsClient)
		pkitest.Write(t, "ca.pem", private.PEM)
		pkitest.Write(t, "both.pem", append(pair.Cert, pair.Key...))
		serveWithTLS(t, "public:443", proxyTLS(systemCA(t), "public"))
		serveWithTLS(t, "private:443", proxyTLS(private, "private"))
		serveWithTLS(t, "node:443", proxyTLS(systemCA(t), identity.NodeName))
		mutual := proxyTLS(systemCA(t), "mutual")
		mutual.ClientAuth = tls.RequireAndVerifyClientCert
		mutual.ClientCAs = private.Pool()
		serveWithTLS(t, "mutual:443", mutual)

		for _, c := range []struct {
			env     variables
			wantErr string
		}{
			{variables{"ENDPOINTS": "https://public", "TLS_CA": "ca.pem"}, "unknown authority"},
			{variables{"ENDPOINTS": "https://private"}, "unknown authority"},
			{variables{"ENDPOINTS": "https://private", "TLS_SERVER_NAME": "private"}, "unknown authority"},
			{variables{"ENDPOINTS": "https://private", "TLS_CA": "ca.pem"}, ""},
			{variables{"ENDPOINTS": "https://absent,http://private:443", "TLS_CA": "ca.pem"}, ""},
			{variables{"ENDPOINTS": "https://node"}, "valid for node.sema, not node"},
			{variables{"ENDPOINTS": "https://node", "TLS_SERVER_NAME": identity.NodeName}, ""},
			{variables{"ENDPOINTS": "https://mutual"}, "set --tls-cert"},
			{variables{"ENDPOINTS": "https://mutual", "TLS_CERT": "both.pem", "TLS_KEY": "both.pem"}, ""},
		} {
			err := callError(t, configFrom(t, c.env))
			if (err == nil) != (c.wantErr == "") || !strings.Contains(fmt.Sprint(err), c.wantErr) {
				t.Errorf("%v: got %v, want the error %q", c.env, err, c.wantErr)
			}
		}
		setVariables(t, variables{"ENDPOINTS": "https://public", "TLS_CA": "missing.pem"})
		if _, err := client.ConfigFromEnv(); !errors.Is(err, sema.ErrInvalid) {
			t.Errorf("got %v for a missing CA file, want ErrInvalid", err)
		}
	})
}

func TestExplicitTLSReplacesSystemCAs(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		private := pkitest.New(t)
		serveWithTLS(t, "public:443", proxyTLS(systemCA(t), "public"))
		serveWithTLS(t, "private:443", proxyTLS(private, "private"))
		explicit := &tls.Config{RootCAs: private.Pool()}
		for _, cfg := range []client.Config{{TLS: explicit}, {Credentials: credentials.NewTLS(explicit)}} {
			cfg.Endpoints = []string{"absent", "https://private"}
			testutil.Must(t, callError(t, cfg))
			cfg.Endpoints = []string{"https://public"}
			if callError(t, cfg) == nil {
				t.Error("the client trusts the system's CA")
			}
		}
	})
}

func TestUntrustedCertificateNamesCASetting(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		serveWithTLS(t, "private:443", proxyTLS(pkitest.New(t), "private"))
		logged := new(testutil.Buffer)
		err := callError(t, client.Config{Endpoints: []string{"https://private"}, Logger: warningsTo(logged)})
		if !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "not signed by a CA in --tls-ca") {
			t.Errorf("got %v, want retries until the deadline, and the setting", err)
		}
		if !strings.Contains(logged.String(), "not signed by a CA in SEMANODE_TLS_CA") {
			t.Errorf("the warning lacks the setting: %s", logged)
		}
	})
}

func TestNewRejectsUnsafeEndpoints(t *testing.T) {
	token := string(access.NewToken())
	url := []string{"https://a"}
	for name, cfg := range map[string]client.Config{
		"mixed":                {Endpoints: []string{"https://a", "b:1"}},
		"mixed, TLS last":      {Endpoints: []string{"http://b", "tls://a"}},
		"path":                 {Endpoints: []string{"https://a/sema"}},
		"same address":         {Endpoints: []string{"a", "a:7362"}},
		"password":             {Endpoints: []string{"https://me:hunter2@a"}},
		"token":                {Endpoints: []string{token}},
		"insecure credentials": {Endpoints: url, Credentials: insecure.NewCredentials()},
		"insecure dial option": {Endpoints: url, DialOptions: []grpc.DialOption{grpc.WithTransportCredentials(insecure.NewCredentials())}},
	} {
		c, err := client.New(cfg)
		switch {
		case err == nil:
			c.Close()
			t.Errorf("%s: got no error", name)
		case cfg.DialOptions == nil && !errors.Is(err, sema.ErrInvalid):
			t.Errorf("%s: got %v, want ErrInvalid", name, err)
		case strings.Contains(err.Error(), token) || strings.Contains(err.Error(), "hunter2"):
			t.Errorf("%s: the error contains a secret: %v", name, err)
		}
	}
}

func TestClientStaysWithProxyIfLeaderHandshakeFails(t *testing.T) {
	for name, leaderTLS := range map[string]func(*testing.T) *tls.Config{
		"plaintext":    func(*testing.T) *tls.Config { return nil },
		"private CA":   func(t *testing.T) *tls.Config { return proxyTLS(pkitest.New(t), "leader") },
		"another name": func(t *testing.T) *tls.Config { return proxyTLS(systemCA(t), identity.NodeName) },
	} {
		t.Run(name, virtual(func(t *testing.T) {
			// The advertised address has a state of its own, so a call that went there would be missing from forwarded.
			serveWithTLS(t, "leader:7362", leaderTLS(t))
			forwarded := serve(t, nil)
			proxy := new(testNode)
			proxy.follow(forwarded.addr, "leader:7362")
			_, kill, err := start("proxy:443", transport.ServerConfig{NodeID: "n2", Backend: proxy, Peers: newPeers(t),
				TLS: proxyTLS(systemCA(t), "proxy")})
			testutil.Must(t, err)
			t.Cleanup(kill)

			var dialedLeader atomic.Bool
			dialer := grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
				if addr == "leader:7362" {
					dialedLeader.Store(true)
				}
				return dialNode(ctx, addr)
			})
			c := dialWith(t, client.Config{Endpoints: []string{"https://proxy"}, DialOptions: []grpc.DialOption{dialer}})
			const calls = 30
			for i := range calls {
				mustAcquire(t, c, fmt.Sprint("job", i))
				time.Sleep(time.Second)
			}
			if got := len(forwarded.acquires()); got != calls || !dialedLeader.Load() {
				t.Errorf("%d of %d calls went through the proxy; the client dialed the leader: %t", got, calls, dialedLeader.Load())
			}
		}))
	}
}
