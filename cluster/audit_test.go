package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/server/access"
	"github.com/semanode/sema/internal/server/host"
	"github.com/semanode/sema/internal/testutil"
)

// The audit log has exactly one line for each membership change, with or without access control, even
// if the main log is disabled.
func TestMembershipChangesAreAudited(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		admin := access.NewToken()
		file := writeAccessFile(t, "identities: [{name: admin, tokens: [\""+admin.Hash().String()+"\"]}]\nrules: [{who: [admin], rights: [admin]}]\n")
		for name, file := range map[string]string{"without an access file": "", "with an access file": file} {
			audit := new(testutil.Buffer)
			h := startHarness(t, 1, func(c *cluster.Config) {
				c.AccessFile = file
				c.Logger = hclog.NewNullLogger()
				c.AuditLogger = hclog.New(&hclog.LoggerOptions{Output: audit})
			})
			h.joinWith("n2", func(c *cluster.Config) { c.AccessFile = file })
			h.awaitVoters("n1", "n2")
			if file == "" {
				h.remove("n2")
			} else if err := h.clientAt(h.nodes["n1"], admin, false).RemoveNode(testContext(t), "n2", false); err != nil {
				t.Fatal(err)
			}
			for _, line := range []string{"member joined: member=n2 raft-addr=" + h.cfgs["n2"].RaftAddr, "member has a vote: member=n2", "member removed: "} {
				testutil.Eventually(t, name+": the audit log contains "+line, func() error {
					if n := strings.Count(audit.String(), line); n != 1 {
						return fmt.Errorf("got %d lines, want 1, in %s", n, audit.String())
					}
					return nil
				})
			}
			if file != "" && !strings.Contains(audit.String(), "member removed: identity=admin from=127.0.0.1:") {
				t.Errorf("the audit log lacks the caller: %s", audit.String())
			}
		}
	})
}

// remoteNetwork makes a node's incoming connections appear to use a non-loopback interface.
type remoteNetwork struct{ host.Network }

type remoteListener struct{ net.Listener }

type remoteConn struct{ net.Conn }

func (n remoteNetwork) Listen(ctx context.Context, addr string) (net.Listener, error) {
	lis, err := n.Network.Listen(ctx, addr)
	return remoteListener{lis}, err
}

func (l remoteListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	return remoteConn{conn}, err
}

func (remoteConn) LocalAddr() net.Addr {
	return &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1), Port: 7362}
}

// Insecure allows listening without TLS. Accepting tokens that may have been intercepted also requires
// InsecureTokens.
func TestInsecureDoesNotAcceptTokens(t *testing.T) {
	simulate(t, func(t *testing.T) {
		for _, tokens := range []bool{false, true} {
			h := startWithAccessControl(t, 1, func(c *cluster.Config) {
				c.Host.Network = remoteNetwork{c.Host.Network}
				c.Insecure = true
				c.InsecureTokens = tokens
			})
			_, err := h.clientAs(worker).Acquire(testContext(t), "a/1", "o", time.Minute)
			wrongError := !tokens && !errors.Is(err, sema.ErrUnauthenticated)
			if tokens != (err == nil) || wrongError {
				t.Errorf("InsecureTokens=%v: unexpected result %v", tokens, err)
			}
		}
	})
}
