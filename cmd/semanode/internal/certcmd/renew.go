package certcmd

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io/fs"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/semanode/sema/cmd/semanode/internal/exit"
	"github.com/semanode/sema/cmd/semanode/internal/output"
	"github.com/semanode/sema/internal/lib/network/pki"
	"github.com/semanode/sema/internal/lib/text/textfile"
	"github.com/semanode/sema/internal/wire/identity"
)

// isCurrent reports whether an existing certificate can be kept. It must be renewed if it does not fit the request, is
// in the last third of its lifetime, or if another CA of the bundle now signs. A certificate from a CA outside the bundle
// is an error. If renewal is impossible, a certificate that fits is kept, with a warning, until it expires.
func (f *certFlags) isCurrent(cmd *cobra.Command, r pki.Request) (bool, error) {
	path, key := f.paths(r.Name)
	pair, err := loadKeyPair(path, key)
	if err != nil {
		return false, exit.Usagef("cannot load %s with key %s: %w; use --force to overwrite them", path, key, err)
	}
	cert := pair.Leaf
	issuedBy := func(ca *x509.Certificate) bool {
		return bytes.Equal(cert.RawIssuer, ca.RawSubject) && cert.CheckSignatureFrom(ca) == nil
	}
	bundle, err := readCertificates(f.ca)
	switch {
	case errors.Is(err, textfile.ErrTooLarge), errors.Is(err, textfile.ErrEncoding):
		return false, err
	case !unreadable(err) && !slices.ContainsFunc(bundle, issuedBy):
		return false, exit.Usagef("%s was not issued by the CA in %s: use --force to overwrite it", path, f.ca)
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return false, err
	}
	left := time.Until(cert.NotAfter)
	life := cert.NotAfter.Sub(cert.NotBefore)
	gatewayCanJoin := !r.Client && identity.CheckNode(cert) == nil
	if left <= 0 || gatewayCanJoin || len(hostsExcept(r.Hosts, hostsOf(cert))) > 0 {
		return false, nil
	}
	authority, err := f.authority()
	if err == nil {
		return left > life/3 && issuedBy(authority.Cert), nil
	}
	if !unreadable(err) || left <= life/3 { // the key of a CA is often kept offline
		cmd.PrintErrf("semanode: %s expires at %s and cannot be renewed without the CA: %v\n",
			path, output.Time(cert.NotAfter), err)
	}
	return true, nil
}

func loadKeyPair(cert, key string) (tls.Certificate, error) {
	certPEM, certErr := textfile.ReadText(cert)
	keyPEM, keyErr := textfile.ReadText(key)
	if err := errors.Join(certErr, keyErr); err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(certPEM, keyPEM)
}

// promotesToNode reports whether r would replace the certificate of a client or a gateway with that of a node.
func (f *certFlags) promotesToNode(r pki.Request) bool {
	path, _ := f.paths(r.Name)
	old, err := readCertificates(path)
	if err != nil {
		return false // a missing or damaged certificate has no role
	}
	isNode := r.Server && r.Client
	wasNode := identity.HasUsage(old[0], x509.ExtKeyUsageServerAuth) && identity.HasUsage(old[0], x509.ExtKeyUsageClientAuth)
	return isNode && !wasNode
}

// checkClientRole returns an error if r is for a client, but the existing certificate is that of a node or a gateway.
// Replacing it would break the server that uses it.
func (f *certFlags) checkClientRole(r pki.Request) error {
	if r.Server {
		return nil
	}
	path, _ := f.paths(r.Name)
	old, err := readCertificates(path)
	if err != nil {
		return nil // a missing or damaged certificate has no role
	}
	const advice = "choose another name, or use --force to replace it with a client's"
	switch {
	case identity.CheckNode(old[0]) == nil:
		return exit.Usagef("%s is a node's certificate, and lets its owner join the cluster: renew it with \"cert node\", %s",
			path, advice)
	case !identity.HasUsage(old[0], x509.ExtKeyUsageClientAuth):
		return exit.Usagef("%s is a gateway's certificate, and cannot identify a client: renew it with \"cert gateway\", %s",
			path, advice)
	}
	return nil
}

func unreadable(err error) bool { return errors.As(err, new(*fs.PathError)) }

// previousHosts returns the hosts that r lacks but the certificate that it replaces has. It omits the node name, which
// only "cert node" may issue.
func (f *certFlags) previousHosts(r pki.Request) []string {
	path, _ := f.paths(r.Name)
	old, err := readCertificates(path)
	if err != nil {
		return nil // --force also replaces a missing or damaged certificate
	}
	return hostsExcept(hostsOf(old[0]), append([]string{identity.NodeName}, r.Hosts...))
}

func hostsOf(cert *x509.Certificate) []string {
	hosts := append([]string{}, cert.DNSNames...)
	for _, ip := range cert.IPAddresses {
		hosts = append(hosts, ip.String())
	}
	return hosts
}

func hostsExcept(hosts, others []string) []string {
	return slices.DeleteFunc(slices.Clone(hosts), func(host string) bool { return slices.Contains(others, host) })
}
