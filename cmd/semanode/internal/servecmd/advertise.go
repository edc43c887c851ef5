package servecmd

import (
	"cmp"
	"context"
	"crypto/x509"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/lib/network/hostport"
	"github.com/semanode/sema/internal/lib/text/shellquote"
	"github.com/semanode/sema/internal/wire/identity"
)

// advertise makes the node advertise an address that its certificate covers: the host name in
// --grpc-addr, or else the IP address that it resolves to. If the certificate covers neither, advertise
// returns a warning with the fix. lookup resolves a host name.
func advertise(ctx context.Context, cfg *cluster.Config, leaf *x509.Certificate,
	lookup func(context.Context, string) ([]string, error)) string {
	advertised := cmp.Or(cfg.GRPCAdvertise, cfg.GRPCAddr)
	host, port, err := net.SplitHostPort(advertised)
	if err != nil || leaf == nil {
		return ""
	}
	ip, notIP := netip.ParseAddr(host)
	wildcard := notIP == nil && ip.IsUnspecified()
	if host == "" || wildcard { // the node advertises no address
		return ""
	}
	if covers(leaf, host) {
		if notIP != nil && port != "0" { // prefer the name, because its IP address may change at the next start
			cfg.GRPCAdvertise = advertised
		}
		return ""
	}
	if notIP != nil && cfg.GRPCAdvertise == "" { // the node advertises the resolved IP address
		resolved, err := lookup(ctx, host)
		if err == nil && !slices.ContainsFunc(resolved, func(ip string) bool { return !covers(leaf, ip) }) {
			return ""
		}
	}
	names := hostsOf(leaf)
	flags := " --host " + hostport.Host(host)
	for _, name := range names {
		flags += " --host " + shellquote.Quote(name)
	}
	fix := fmt.Sprintf("reissue it with \"semanode cert node %s%s --force\"", cfg.ID, flags)
	if at := slices.IndexFunc(names, func(name string) bool { return !strings.HasPrefix(name, "*") }); at >= 0 {
		fix = fmt.Sprintf("set --grpc-advertise %s, or %s", net.JoinHostPort(names[at], port), fix)
	}
	return fmt.Sprintf("the certificate (--tls-cert) is not valid for the advertised address %s: %s", advertised, fix)
}

// covers reports whether a certificate is valid for a host.
func covers(leaf *x509.Certificate, host string) bool {
	return leaf.VerifyHostname(hostport.Host(host)) == nil
}

// hostsOf returns the hosts of a certificate, except those that every node certificate has.
func hostsOf(leaf *x509.Certificate) (hosts []string) {
	for _, name := range leaf.DNSNames {
		if name != identity.NodeName && !hostport.Loopback(name) {
			hosts = append(hosts, name)
		}
	}
	for _, ip := range leaf.IPAddresses {
		if !ip.IsLoopback() {
			hosts = append(hosts, ip.String())
		}
	}
	return hosts
}
