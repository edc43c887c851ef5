// This setting lets the test replace the system's CAs on every platform.
//go:debug x509usefallbackroots=1

// Package program uses URLs as endpoints, and the option OnLost. Change it only for an intended break in
// tests/compat/breaks.txt.
package program

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/lib/network/loopback"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/testutil/pkitest"
	"github.com/semanode/sema/transport/tlsfiles"
)

func TestOnLostWithHTTPURL(t *testing.T) {
	testutil.Slow(t)
	url := "http://" + startNode(t, nil)
	checkOnLost(t, client.Config{Endpoints: []string{url}})
}

func TestOnLostWithHTTPSURL(t *testing.T) {
	testutil.Slow(t)
	url := "https://" + startNode(t, systemCA(t).Config(nil))
	checkOnLost(t, client.Config{Endpoints: []string{url}})
}

func TestOnLostWithSystemCAsOption(t *testing.T) {
	testutil.Slow(t)
	url := "https://" + startNode(t, systemCA(t).Config(nil))
	files, err := tlsfiles.Open(tlsfiles.Config{Use: tlsfiles.Client, SystemCAs: true})
	testutil.Must(t, err)
	defer files.Close()
	checkOnLost(t, client.Config{Endpoints: []string{url}, Credentials: files.Credentials("")})
}

// checkOnLost requires that OnLost reports a force-release after the context of the acquire has ended.
func checkOnLost(t *testing.T, config client.Config) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	defer cancel()
	c, err := client.New(config)
	testutil.Must(t, err)
	defer c.Close()

	lost := make(chan error, 1)
	acquireCtx, cancelAcquire := context.WithCancel(ctx)
	lock, err := c.Lock(acquireCtx, "report", client.LockOptions{
		TTL:    5 * time.Second,
		OnLost: func(cause error) { lost <- cause },
	})
	cancelAcquire()
	testutil.Must(t, err)

	_, err = c.ForceRelease(ctx, lock.Name(), lock.Token())
	testutil.Must(t, err)
	select {
	case cause := <-lost:
		if !errors.Is(cause, sema.ErrLost) {
			t.Errorf("OnLost received %v, want ErrLost", cause)
		}
	case <-ctx.Done():
		t.Error("OnLost was not called")
	}
}

// startNode starts a single-node cluster and returns its client address.
func startNode(t *testing.T, serverTLS *tls.Config) string {
	t.Helper()
	self := cluster.Peer{ID: "n1", Addr: loopback.FreeAddr()}
	config := cluster.NewConfig(self.ID, t.TempDir(), self)
	config.GRPCAddr = loopback.FreeAddr()
	config.TLS = serverTLS
	node, err := cluster.Open(t.Context(), config)
	testutil.Must(t, err)
	t.Cleanup(func() { testutil.Must(t, node.Close()) })
	return node.GRPCAddr()
}

var installedCA *pkitest.CA

// systemCA returns the only CA that the system trusts. A process can install one only once.
func systemCA(t *testing.T) *pkitest.CA {
	t.Helper()
	if installedCA == nil {
		installedCA = pkitest.New(t)
		x509.SetFallbackRoots(installedCA.Pool())
	}
	return installedCA
}
