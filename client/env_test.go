package client_test

import (
	"crypto/tls"
	"errors"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/server/access"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/testutil/pkitest"
	"github.com/semanode/sema/transport"
)

// variables maps the names of variables, without SEMANODE_, to their values.
type variables map[string]string

// setVariables replaces all SEMANODE_ variables for the rest of the test.
func setVariables(t *testing.T, all variables) {
	for _, entry := range os.Environ() {
		if name, _, _ := strings.Cut(entry, "="); strings.HasPrefix(name, "SEMANODE_") {
			t.Setenv(name, "")
		}
	}
	for name, value := range all {
		t.Setenv("SEMANODE_"+name, value)
	}
}

func configFrom(t *testing.T, all variables) client.Config {
	t.Helper()
	setVariables(t, all)
	cfg, err := client.ConfigFromEnv()
	testutil.Must(t, err)
	return cfg
}

// serveWithTLS starts a node with the given TLS configuration.
func serveWithTLS(t *testing.T, addr string, config *tls.Config) (kill func()) {
	t.Helper()
	_, kill, err := start(addr, transport.ServerConfig{NodeID: "n1", Backend: new(fakenode.Node), TLS: config})
	testutil.Must(t, err)
	t.Cleanup(kill)
	return kill
}

// mutualTLS returns the configuration of a node that requires a client certificate from ca.
func mutualTLS(ca *pkitest.CA) *tls.Config {
	config := ca.Config(nil)
	config.ClientAuth = tls.RequireAndVerifyClientCert
	config.ClientCAs = ca.Pool()
	return config
}

func TestFromEnvConnectsToTheEndpoints(t *testing.T) {
	node := serve(t, nil)
	setVariables(t, variables{"ENDPOINTS": node.addr})
	c, err := client.FromEnv()
	testutil.Must(t, err)
	defer c.Close()
	mustAcquire(t, c, "a")
}

func TestConfigFromEnvAcceptsTheAddressesOfTheCLI(t *testing.T) {
	for text, want := range map[string][]string{
		"":                    {"127.0.0.1:7362"},
		`""`:                  {"127.0.0.1:7362"},
		"a:1, b:2 c:3":        {"a:1", "b:2", "c:3"},
		`"a:1,b:2"`:           {"a:1", "b:2"},
		"http://a:1/,':7400'": {"a:1", "127.0.0.1:7400"},
	} {
		if got := configFrom(t, variables{"ENDPOINTS": text}).Endpoints; !slices.Equal(got, want) {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

func TestConfigFromEnvReadsTokensAndTheProxySetting(t *testing.T) {
	inVariable := string(access.NewToken())
	inFile := string(access.NewToken())
	home := t.TempDir()
	t.Setenv("HOME", home)
	pkitest.Write(t, home+"/token", []byte(inFile))

	cfg := configFrom(t, variables{"AUTH_TOKEN": `"` + inVariable + `"`, "USE_PROXY": "true"})
	if token, err := cfg.TokenSource(); err != nil || token != inVariable || !cfg.UseProxy {
		t.Errorf("got the token %q (%v) in %+v, want that of the variable and the proxy", token, err, cfg)
	}
	wantNoToken(t, inVariable, cfg)
	wantNoToken(t, inVariable, struct{ unexported client.Config }{cfg})
	cfg = configFrom(t, variables{"AUTH_TOKEN": inVariable, "TOKEN_FILE": "~/token"})
	testutil.Must(t, cfg.Validate())
	if token, err := cfg.TokenSource(); err != nil || token != inFile || cfg.UseProxy {
		t.Errorf("got the token %q (%v) in %+v, want that of the file and no proxy", token, err, cfg)
	}
}

func TestFromEnvNamesInvalidVariablesAndHidesSecrets(t *testing.T) {
	t.Chdir(t.TempDir())
	token := string(access.NewToken())
	for want, all := range map[string]variables{
		"an endpoint cannot have a path":                        {"ENDPOINTS": "https://a/sema"},
		`SEMANODE_ENDPOINTS "a:1,": want HOST:PORT,... without`: {"ENDPOINTS": "a:1,"},
		`SEMANODE_ENDPOINTS "a:1": want each address only once`: {"ENDPOINTS": "a:1,a:1"},
		"want addresses without a user name or password":        {"ENDPOINTS": "me:hunter2@a:1"},
		"want a CA file in SEMANODE_TLS_CA":                     {"ENDPOINTS": "https://a:1,b:2"},
		"invalid SEMANODE_ENDPOINTS":                            {"ENDPOINTS": token},
		"require SEMANODE_TLS_CA":                               {"TLS_SERVER_NAME": "node.sema"},
		"SEMANODE_TLS_KEY): CA certificate: open missing.pem":   {"TLS_CA": "missing.pem"},
		"unexpanded variable":                                   {"TLS_CA": "$HOME/ca.pem"},
		"SEMANODE_AUTH_TOKEN: invalid token":                    {"AUTH_TOKEN": "hunter2"},
		"SEMANODE_TOKEN_FILE: token file":                       {"TOKEN_FILE": "missing"},
		"want the name of a file, but the value is":             {"TOKEN_FILE": token},
		`SEMANODE_USE_PROXY "maybe": want true or false`:        {"USE_PROXY": "maybe"},
	} {
		setVariables(t, all)
		_, err := client.FromEnv()
		if !errors.Is(err, sema.ErrInvalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: got %v, want ErrInvalid with %q", all, err, want)
		} else if strings.Contains(err.Error(), token) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("the error contains a secret: %v", err)
		}
	}
}

// The test would not end if a goroutine kept watching the files.
func TestConfigFromEnvReloadsTLSFiles(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		const addr = "10.0.0.1:7362" // not in the node's certificate
		t.Chdir(t.TempDir())
		newCA := func() *pkitest.CA {
			ca := pkitest.New(t)
			pair := ca.Issue(pkitest.AsClient)
			pkitest.Write(t, "ca.pem", ca.PEM)
			pkitest.Write(t, "cert.pem", pair.Cert)
			pkitest.Write(t, "key.pem", pair.Key)
			return ca
		}
		kill := serveWithTLS(t, addr, mutualTLS(newCA()))
		cfg := configFrom(t, variables{"ENDPOINTS": addr, "TLS_SERVER_NAME": "node.sema",
			"TLS_CA": "ca.pem", "TLS_CERT": "cert.pem", "TLS_KEY": "key.pem"})
		var log testutil.Buffer
		cfg.Logger = warningsTo(&log)
		c := dialWith(t, cfg)
		mustAcquire(t, c, "first")

		kill()
		ca := newCA()
		kill = serveWithTLS(t, addr, mutualTLS(ca))
		mustAcquire(t, c, "after the renewal")

		kill()
		pkitest.Write(t, "key.pem", []byte("half written"))
		serveWithTLS(t, addr, mutualTLS(ca))
		time.Sleep(time.Second)
		mustAcquire(t, c, "with an invalid file")
		if !strings.Contains(log.String(), "failed to reload TLS files") {
			t.Errorf("the invalid file was not logged: %s", &log)
		}
	})
}
