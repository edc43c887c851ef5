// Package tlsnode provides a TLS node for the tests of the examples.
package tlsnode

import (
	"context"
	"crypto/tls"
	"net"
	"testing"

	"github.com/semanode/sema/access"
	"github.com/semanode/sema/internal/fakenode"
	"github.com/semanode/sema/internal/testutil/pkitest"
	"github.com/semanode/sema/transport"
)

// Serve starts a node with TLS and returns its address. It writes the files of a client to the
// current directory: ca.pem, nightly-jobs.pem and nightly-jobs-key.pem. The node requires a client
// certificate, unless control is set.
func Serve(t *testing.T, control *access.Control) (endpoint string, node *fakenode.Node) {
	t.Helper()
	ca := pkitest.New(t)
	pair := ca.Issue(pkitest.AsClient)
	for name, data := range map[string][]byte{"ca.pem": ca.PEM, "nightly-jobs.pem": pair.Cert, "nightly-jobs-key.pem": pair.Key} {
		pkitest.Write(t, name, data)
	}
	config := ca.Config(nil)
	if control == nil {
		config.ClientAuth, config.ClientCAs = tls.RequireAndVerifyClientCert, ca.Pool()
	}
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	node = new(fakenode.Node)
	server := transport.NewServer(transport.ServerConfig{NodeID: "n1", Backend: node, TLS: config, Access: control})
	served := make(chan error, 1)
	go func() { served <- server.Serve(lis) }()
	t.Cleanup(func() {
		server.Stop(context.Background())
		if err := <-served; err != nil {
			t.Error(err)
		}
	})
	return lis.Addr().String(), node
}
