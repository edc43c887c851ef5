//go:build linux

package conformance

import (
	"flag"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/semanode/sema/tests/conformance/internal/driver"
)

var inNamespace = flag.Bool("in-namespace", false, "set by the script in-namespace, which creates a private network")

// The script in-namespace creates these addresses, and maps the names to proxyIP.
const (
	proxyIP      = "10.0.0.9"
	publicHost   = "locks.example.com"
	foreignHost  = "www.example.com"
	internalHost = "locks.internal" // needs no --allowed-hosts
)

var nodeIPs = []string{"10.0.0.1", "10.0.0.2", "10.0.0.3"}

// namespace has what the tests in the private network share. They use fixed ports, so they cannot run in parallel.
type namespace struct {
	semanode string
	systemCA *certificate
	drivers  []driver.Config // they trust systemCA without a setting of Sema
}

// requireNamespace skips the test unless it runs in the private network.
func requireNamespace(t *testing.T) namespace {
	if !*inNamespace {
		t.Skip(`needs a private network: run ".ci/run proxies"`)
	}
	ns := namespace{semanode: nodeExecutable(t), systemCA: caTemplate("system").sign(nil, nil)}
	env := trustByDefault(t, ns.systemCA)
	for _, d := range selectDrivers(t, ns.semanode) {
		d.Env = slices.Concat(d.Env, env)
		ns.drivers = append(ns.drivers, d)
	}
	if len(ns.drivers) == 0 {
		t.Fatal("no driver selected: pass -drivers")
	}
	return ns
}

// trustByDefault returns the environment variables that make a CA one of the default CAs of every runtime.
func trustByDefault(t *testing.T, ca *certificate) []string {
	const password = "conformance"
	dir := t.TempDir()
	file := filepath.Join(dir, "ca.pem")
	store := filepath.Join(dir, "ca.p12")
	if err := os.WriteFile(file, ca.pem(), 0o600); err != nil {
		t.Fatal(err)
	}
	runTool(t, dir, "keytool", "-importcert", "-noprompt", "-file", file, "-keystore", store, "-storepass", password)
	return []string{
		"SSL_CERT_FILE=" + file,
		"NODE_EXTRA_CA_CERTS=" + file,
		"JAVA_TOOL_OPTIONS=-Djavax.net.ssl.trustStore=" + store + " -Djavax.net.ssl.trustStorePassword=" + password,
	}
}
