package cluster

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strconv"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cluster/internal/member"
	"github.com/semanode/sema/internal/core/accessmode"
	"github.com/semanode/sema/internal/lib/network/hostport"
	"github.com/semanode/sema/internal/server/raftport"
)

// The flags and fields that protect the ports, for use in error messages.
const (
	peerTLSFlags    = "--peer-tls-ca, with a node certificate in --tls-cert and --tls-key (Config.PeerTLS)"
	clientTLSFlags  = "--tls-cert and --tls-key (Config.TLS)"
	clientAuthFlags = "--tls-client-ca (to require client certificates) or --access-file (Config.TLS.ClientAuth or Config.AccessFile)"
	accessFileFlag  = "--access-file (Config.AccessFile)"
)

// validateListen rejects ports that anyone on the network could use, unless Insecure is set.
func (c Config) validateListen() error {
	var errs []error
	if c.MaxConns < 0 {
		errs = append(errs, member.Invalid("max-conns", strconv.Itoa(c.MaxConns), "0 (the default, 10000) or more"))
	}
	if c.PeerTLS != nil {
		if err := raftport.CheckNodeTLS(c.PeerTLS()); err != nil {
			errs = append(errs, member.Invalid("peer-tls", "", "a valid TLS configuration for a node: "+err.Error()))
		}
	}
	if c.InsecureTokens && c.admitsAnyClient() { // on loopback too, because the setting suggests that a proxy exposes the port
		errs = append(errs, member.Invalid("insecure-tokens", "true", accessFileFlag+" as well, because otherwise no token is checked"))
	}
	if c.Insecure || c.Host.Network != nil { // a simulated network is not exposed
		return errors.Join(errs...)
	}
	reject := func(field, addr, protection, settings string) {
		errs = append(errs, &sema.InvalidError{Field: field, Value: addr, Limit: protection + " on a non-loopback address: " + settings + "; " +
			"or --insecure (Config.Insecure) to give full access to anyone who can reach the port"})
	}
	if c.PeerTLS == nil && beyondLoopback(c.RaftAddr) {
		reject("raft-addr", c.RaftAddr, "TLS", peerTLSFlags)
	}
	switch {
	case !beyondLoopback(c.GRPCAddr):
	case c.TLS == nil:
		reject("grpc-addr", c.GRPCAddr, "TLS", clientTLSFlags+", and for clients "+clientAuthFlags)
	case c.admitsAnyClient():
		reject("grpc-addr", c.GRPCAddr, "client authentication", clientAuthFlags)
	}
	return errors.Join(errs...)
}

// admitsAnyClient reports whether the node has a client port that is known to require no credentials.
func (c Config) admitsAnyClient() bool {
	return c.AccessFile == "" && c.accessWithoutFile() == accessmode.Open
}

// Opening describes a port that a valid configuration leaves unprotected, possibly by mistake.
type Opening struct {
	Field string // the port's setting, such as raft-addr
	Addr  string // the listen address
	What  string // the risk: who can do what on this port
	Mend  string // the settings that fix it
}

// String describes the risk and its fix in one sentence.
func (l Opening) String() string {
	return fmt.Sprintf("%s %s: %s; to fix this, set %s", l.Field, l.Addr, l.What, l.Mend)
}

// Openings returns the ports that the configuration leaves unprotected. The node logs a warning for
// each at startup. A loopback port is open to every local process, but is reported only if the
// node's other port authenticates its callers, because a local process could then bypass that
// check.
func (c Config) Openings() (all []Opening) {
	if c.Host.Network != nil {
		return nil
	}
	certificate, _ := needsCertificate(c.TLS)
	checksClients := c.GRPCAddr != "" && (c.AccessFile != "" || certificate)
	if c.PeerTLS == nil && (checksClients || beyondLoopback(c.RaftAddr)) {
		who := "anyone who can reach the port"
		despite := ""
		if !beyondLoopback(c.RaftAddr) {
			who = "any process on this machine"
		}
		if checksClients {
			despite = ", bypassing client authentication by joining the cluster as a voter"
		}
		all = append(all, Opening{"raft-addr", c.RaftAddr, "listening without TLS: " + who + " has full access" + despite, peerTLSFlags})
	}
	if c.GRPCAddr == "" || !beyondLoopback(c.GRPCAddr) {
		return all
	}
	what := ""
	fix := clientTLSFlags
	switch {
	case c.TLS == nil && c.AccessFile == "":
		what = "listening without TLS: anyone who can reach the port can acquire and release any lock"
		fix = fix + ", and " + clientAuthFlags
	case c.TLS == nil && c.InsecureTokens:
		what = "listening without TLS: anyone on the network path can read and reuse access tokens"
	case c.TLS == nil:
		what = "listening without TLS: access tokens from other machines are rejected, and anyone on the network path can " +
			"read and modify traffic"
	case c.admitsAnyClient():
		what = "TLS without client authentication: anyone who can reach the port can acquire and release any lock"
		fix = clientAuthFlags
	default:
		return all
	}
	return append(all, Opening{"grpc-addr", c.GRPCAddr, what, fix})
}

// needsCertificate reports whether clients must present a verified certificate. known is false if a
// callback of the embedding program decides.
func needsCertificate(c *tls.Config) (needed, known bool) {
	if c != nil && c.GetConfigForClient != nil {
		if c = probeTLSConfig(c); c == nil {
			return false, false
		}
	}
	if c == nil || c.ClientAuth == tls.RequireAndVerifyClientCert {
		return c != nil, true
	}
	return false, c.VerifyPeerCertificate == nil && c.VerifyConnection == nil
}

// beyondLoopback reports whether other machines may be able to reach addr. It returns true for a host
// name that needs a lookup, and false for a malformed address, which is reported separately.
func beyondLoopback(addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	return err == nil && !hostport.Loopback(host)
}

// probeTLSConfig calls c.GetConfigForClient without a client, and returns nil if that fails. The
// callback belongs to the embedding program and may panic without a connection, which must not crash
// the process.
func probeTLSConfig(c *tls.Config) *tls.Config {
	defer func() { _ = recover() }()
	current, err := c.GetConfigForClient(&tls.ClientHelloInfo{})
	if err != nil {
		return nil
	}
	return current
}
