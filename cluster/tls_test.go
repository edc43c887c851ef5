package cluster_test

import (
	"context"
	"crypto/tls"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/lib/network/pki"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/testutil/pkitest"
)

// With mutual TLS on both ports, nodes form a cluster, forward requests and fail over.
func TestClusterWorksWithMutualTLS(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		ca := pkitest.New(t)
		h := startHarness(t, 3, func(c *cluster.Config) {
			node := ca.Config(func(r *pki.Request) { r.Name = c.ID })
			c.PeerTLS = func() *tls.Config { return node }
			c.TLS = ca.Config(nil)
			c.TLS.ClientCAs = ca.Pool()
			c.TLS.ClientAuth = tls.RequireAndVerifyClientCert
		})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		follower := h.follower()
		dial := func(config *tls.Config) *client.Client {
			return h.connect(client.Config{Endpoints: []string{follower.GRPCAddr()}, TLS: config})
		}
		c := dial(ca.Config(pkitest.AsClient))
		first, err := c.Acquire(ctx, "a", "me", time.Minute) // forwarded to the leader
		if err != nil || first.Status != sema.Acquired {
			t.Fatal(first, err)
		}
		h.kill(h.leader().ID())
		h.leader()
		if _, err := c.Touch(ctx, "a"); err != nil {
			t.Fatalf("renewal after the failover: %v", err)
		}
		short, cancel := context.WithTimeout(ctx, 3*time.Second)
		defer cancel()
		if _, err := dial(nil).Get(short, "a"); !errors.Is(err, sema.ErrNoLeader) || !strings.Contains(err.Error(), "if it requires TLS, set --tls-ca") {
			t.Errorf("plaintext client: got %v, want ErrNoLeader with a hint about TLS", err)
		}
	})
}

// When the leader's process dies, the followers see its connections close and replace it well before
// the election timeout.
func TestDeadLeaderIsReplacedBeforeElectionTimeout(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	for name, secure := range map[string]bool{"plaintext": false, "TLS": true} {
		runSimulated(t, name, func(t *testing.T) {
			config := pkitest.New(t).Config(nil)
			h := startHarness(t, 3, func(c *cluster.Config) {
				if secure {
					c.PeerTLS = func() *tls.Config { return config }
				}
			})
			time.Sleep(2 * electionTimeout) // lets the first election settle
			leader := h.leader().ID()
			began := time.Now()
			h.kill(leader)
			h.leader()
			if took := time.Since(began); took > electionTimeout/2 {
				t.Errorf("failover took %v, want at most %v", took, electionTimeout/2)
			}
		})
	}
}

// A member that restarts without TLS cannot participate, and the log explains why. A client certificate
// in place of a node certificate fails validation.
func TestNodeWithoutCertificateIsRejected(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		ca := pkitest.New(t)
		h := startHarness(t, 3, func(c *cluster.Config) { c.PeerTLS = func() *tls.Config { return ca.Config(nil) } })
		h.close("n3")
		cfg := h.cfgs["n3"]
		cfg.PeerTLS = nil
		h.cfgs["n3"] = cfg
		n3 := h.start("n3")
		h.leader()
		h.awaitLog("one of the two nodes uses TLS")
		if n3.Leader().ID != "" {
			t.Errorf("the node without TLS follows %v", n3.Leader())
		}
		cfg.PeerTLS = func() *tls.Config { return ca.Config(pkitest.AsClient) }
		if err := cfg.Validate(); !errors.Is(err, sema.ErrInvalid) || !strings.Contains(err.Error(), "do not include node.sema") {
			t.Errorf("client certificate as PeerTLS: got %v, want ErrInvalid", err)
		}
	})
}

// A non-loopback address requires Insecure, or TLS and client authentication.
func TestValidateRequiresTLSBeyondLoopback(t *testing.T) {
	node := pkitest.New(t).Config(nil)
	peer := func() *tls.Config { return node }
	verified := &tls.Config{Certificates: node.Certificates, ClientAuth: tls.RequireAndVerifyClientCert}
	for _, tc := range []struct {
		name string
		cfg  cluster.Config
		want []string // the rejected settings
	}{
		{"loopback", cluster.Config{RaftAddr: "127.0.0.1:0", GRPCAddr: "[::1]:0"}, nil},
		{"loopback by name", cluster.Config{RaftAddr: "localhost:0", GRPCAddr: "localhost:0"}, nil},
		{"other loopback address", cluster.Config{RaftAddr: "127.1.2.3:0"}, nil},
		{"any address", cluster.Config{RaftAddr: ":0", GRPCAddr: "0.0.0.0:0"}, []string{"raft-addr", "grpc-addr"}},
		{"any address, v6", cluster.Config{RaftAddr: "[::]:0", GRPCAddr: "[fe80::1]:0"}, []string{"raft-addr", "grpc-addr"}},
		{"host name", cluster.Config{RaftAddr: "n1.example.com:1"}, []string{"raft-addr"}},
		{"peer TLS only", cluster.Config{RaftAddr: "10.0.0.1:1", GRPCAddr: "10.0.0.1:2", PeerTLS: peer}, []string{"grpc-addr"}},
		{"client TLS only", cluster.Config{RaftAddr: "10.0.0.1:1", GRPCAddr: "10.0.0.1:2", TLS: verified}, []string{"raft-addr"}},
		{"TLS", cluster.Config{RaftAddr: "10.0.0.1:1", GRPCAddr: "10.0.0.1:2", PeerTLS: peer, TLS: verified}, nil},
		{"insecure", cluster.Config{RaftAddr: "10.0.0.1:1", GRPCAddr: "10.0.0.1:2", Insecure: true}, nil},
		{"peer TLS without a CA", cluster.Config{RaftAddr: "127.0.0.1:0", PeerTLS: func() *tls.Config { return &tls.Config{Certificates: node.Certificates} }}, []string{"peer-tls"}},
		{"nil peer TLS", cluster.Config{RaftAddr: "127.0.0.1:0", PeerTLS: func() *tls.Config { return nil }}, []string{"peer-tls"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			tc.cfg.ID = "n1"
			tc.cfg.DataDir = "d"
			err := tc.cfg.Validate()
			if (err == nil) != (tc.want == nil) {
				t.Fatal(err)
			}
			for _, field := range tc.want {
				if !strings.Contains(err.Error(), "invalid "+field) {
					t.Errorf("want %s in %v", field, err)
				}
			}
		})
	}
}

func TestValidateRejectsUnauthenticatedClientPort(t *testing.T) {
	withAuth := func(auth tls.ClientAuthType) *tls.Config { return &tls.Config{ClientAuth: auth} }
	open := withAuth(tls.NoClientCert)
	reloaded := &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return open, nil }}
	custom := &tls.Config{VerifyConnection: func(tls.ConnectionState) error { return nil }}
	const local, remote = "127.0.0.1:2", "10.0.0.1:2"
	const noAuthentication = "grpc-addr --tls-client-ca --access-file --insecure"
	const uncheckedTokens = "insecure-tokens --access-file"
	for name, tc := range map[string]struct {
		cfg  cluster.Config
		want string // the words of the error, or "" if the configuration is valid
	}{
		"TLS alone":              {cluster.Config{GRPCAddr: remote, TLS: open}, noAuthentication},
		"all interfaces":         {cluster.Config{GRPCAddr: ":2", TLS: open}, noAuthentication},
		"reloaded TLS":           {cluster.Config{GRPCAddr: remote, TLS: reloaded}, noAuthentication},
		"optional certificate":   {cluster.Config{GRPCAddr: remote, TLS: withAuth(tls.VerifyClientCertIfGiven)}, noAuthentication},
		"unverified certificate": {cluster.Config{GRPCAddr: remote, TLS: withAuth(tls.RequireAnyClientCert)}, noAuthentication},
		"verified certificate":   {cluster.Config{GRPCAddr: remote, TLS: withAuth(tls.RequireAndVerifyClientCert)}, ""},
		"custom verification":    {cluster.Config{GRPCAddr: remote, TLS: custom}, ""},
		"access file":            {cluster.Config{GRPCAddr: remote, TLS: open, AccessFile: "f"}, ""},
		"insecure":               {cluster.Config{GRPCAddr: remote, TLS: open, Insecure: true}, ""},
		"loopback":               {cluster.Config{GRPCAddr: local, TLS: open}, ""},

		"unchecked tokens":             {cluster.Config{GRPCAddr: remote, Insecure: true, InsecureTokens: true}, uncheckedTokens},
		"unchecked tokens on loopback": {cluster.Config{GRPCAddr: local, InsecureTokens: true}, uncheckedTokens},
		"checked tokens":               {cluster.Config{GRPCAddr: remote, Insecure: true, InsecureTokens: true, AccessFile: "f"}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			tc.cfg.ID = "n1"
			tc.cfg.DataDir = "d"
			tc.cfg.RaftAddr = "127.0.0.1:1"
			err := tc.cfg.Validate()
			if (err == nil) != (tc.want == "") {
				t.Fatalf("got %v, want an error with %q", err, tc.want)
			}
			for word := range strings.FieldsSeq(tc.want) {
				if !errors.Is(err, sema.ErrInvalid) || !strings.Contains(err.Error(), word) {
					t.Errorf("got %v, want ErrInvalid with %s", err, word)
				}
			}
		})
	}
}

// A valid configuration may still leave a port unprotected. Each warning describes the risk and names
// the flags that fix it.
func TestOpeningsReportUnprotectedPorts(t *testing.T) {
	ca := pkitest.New(t)
	node := ca.Config(nil)
	peer := func() *tls.Config { return node }
	unverified := &tls.Config{Certificates: node.Certificates}
	verified := &tls.Config{Certificates: node.Certificates, ClientCAs: ca.Pool(), ClientAuth: tls.RequireAndVerifyClientCert}
	renewed := func(c *tls.Config) *tls.Config {
		return &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return c, nil }}
	}
	custom := &tls.Config{GetConfigForClient: func(h *tls.ClientHelloInfo) (*tls.Config, error) { return nil, h.Conn.Close() }}
	const local, remote = "127.0.0.1:1", "10.0.0.1:1"
	for _, tc := range []struct {
		name string
		cfg  cluster.Config
		want []string // words that each warning must contain
	}{
		{"loopback", cluster.Config{RaftAddr: local, GRPCAddr: local}, nil},
		{"loopback by name", cluster.Config{RaftAddr: "localhost:1", GRPCAddr: "[::1]:1"}, nil},
		{"embedded", cluster.Config{RaftAddr: remote, PeerTLS: peer}, nil},
		{"embedded with an unused access file", cluster.Config{RaftAddr: local, AccessFile: "f"}, nil},
		{"mutual TLS", cluster.Config{RaftAddr: remote, GRPCAddr: remote, PeerTLS: peer, TLS: renewed(verified)}, nil},
		{"with tokens", cluster.Config{RaftAddr: remote, GRPCAddr: remote, PeerTLS: peer, TLS: renewed(unverified), AccessFile: "f"}, nil},
		{"custom TLS callback", cluster.Config{RaftAddr: remote, GRPCAddr: remote, PeerTLS: peer, TLS: custom}, nil},

		{"no client authentication", cluster.Config{RaftAddr: remote, GRPCAddr: remote, PeerTLS: peer, TLS: renewed(unverified), Insecure: true}, []string{"grpc-addr 10.0.0.1:1: TLS without client authentication: --tls-client-ca --access-file"}},
		{"no client authentication, loopback", cluster.Config{RaftAddr: local, GRPCAddr: local, TLS: unverified}, nil},

		{"access file without peer TLS", cluster.Config{RaftAddr: local, GRPCAddr: local, AccessFile: "f"}, []string{"raft-addr any process on this machine joining --peer-tls-ca"}},
		{"client certificates without peer TLS", cluster.Config{RaftAddr: local, GRPCAddr: remote, TLS: verified}, []string{"raft-addr any process on this machine joining --peer-tls-ca"}},
		{"insecure", cluster.Config{RaftAddr: remote, GRPCAddr: remote, Insecure: true}, []string{"raft-addr full access --peer-tls-ca", "grpc-addr acquire and release any lock --tls-cert --tls-client-ca"}},
		{"insecure with an access file", cluster.Config{RaftAddr: remote, GRPCAddr: remote, Insecure: true, AccessFile: "f"}, []string{"raft-addr anyone full access joining --peer-tls-ca", "grpc-addr tokens rejected --tls-cert"}},
		{"insecure tokens", cluster.Config{RaftAddr: local, GRPCAddr: remote, PeerTLS: peer, Insecure: true, InsecureTokens: true, AccessFile: "f"}, []string{"grpc-addr read reuse tokens --tls-cert"}},

		{"insecure tokens without a client port", cluster.Config{RaftAddr: local, InsecureTokens: true}, nil},
		{"insecure tokens with mutual TLS", cluster.Config{RaftAddr: local, GRPCAddr: remote, PeerTLS: peer, TLS: verified, InsecureTokens: true}, nil},
		{"insecure tokens with a custom TLS callback", cluster.Config{RaftAddr: local, GRPCAddr: remote, TLS: custom, InsecureTokens: true}, nil},
	} {
		t.Run(tc.name, func(t *testing.T) {
			tc.cfg.ID = "n1"
			tc.cfg.DataDir = "d"
			if err := tc.cfg.Validate(); err != nil {
				t.Fatal(err)
			}
			got := tc.cfg.Openings()
			if len(got) != len(tc.want) {
				t.Fatalf("got %q", got)
			}
			for i, want := range tc.want {
				for word := range strings.FieldsSeq(want) {
					if !strings.Contains(got[i].String(), word) {
						t.Errorf("want %s in %s", word, got[i])
					}
				}
			}
		})
	}
}

// The error must name the flags for client authentication as well as those for encryption.
func TestMissingTLSErrorNamesFlags(t *testing.T) {
	err := cluster.Config{ID: "n1", DataDir: "d", RaftAddr: "10.0.0.1:1", GRPCAddr: "10.0.0.1:2"}.Validate()
	for _, flag := range []string{"--peer-tls-ca", "--tls-cert", "--tls-key", "--tls-client-ca", "--access-file", "--insecure"} {
		if err == nil || !strings.Contains(err.Error(), flag) {
			t.Errorf("want %s in %v", flag, err)
		}
	}
}

func TestInsecurePortsAreLogged(t *testing.T) {
	log := new(testutil.Buffer)
	h := newRealHarness(t, 1, func(c *cluster.Config) {
		c.RaftAddr = "0.0.0.0:0"
		c.GRPCAddr = "0.0.0.0:0"
		c.Insecure = true
		c.Logger = hclog.New(&hclog.LoggerOptions{Output: log, Level: hclog.Warn})
	})
	h.start("n1")
	h.close("n1")
	for _, want := range []string{"listening without TLS: anyone who can reach the port has full access: raft-addr=0.0.0.0:0", "acquire and release any lock: grpc-addr=0.0.0.0:0"} {
		if !strings.Contains(log.String(), want) {
			t.Errorf("want %q in %s", want, log.String())
		}
	}
}
