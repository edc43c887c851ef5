// Package identity holds the rules for identities, tokens and certificates that clients share with the server.
package identity

import (
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/lib/text/secret"
)

// Package access exports and documents these limits.
const (
	MaxNameBytes = 64
	MaxPrefixes  = sema.MaxWithin
)

// ValidName reports whether name is a valid identity or group name.
func ValidName(name string) bool {
	for _, r := range name {
		if (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && (r < '0' || r > '9') && !strings.ContainsRune("._-@/:", r) {
			return false
		}
	}
	return name != "" && len(name) <= MaxNameBytes
}

// ParseToken returns text if it is a well-formed access token or has the form of a JWT. The error omits text.
func ParseToken(text string) (string, error) {
	isJWT := len(text) <= MaxJWTBytes && secret.IsJWT(text)
	if isJWT || secret.IsToken(text) {
		return text, nil
	}
	return "", &sema.InvalidError{Field: "token", Value: secret.Hidden,
		Limit: `a complete token from "semanode token new": sema_ followed by 48 characters; or a signed JWT of at most 8 KiB`}
}

// NodeName is the DNS name that every node certificate has among its subject alternative names. Nodes
// verify it instead of a host name. This lets their addresses change, and keeps client certificates
// from the same CA out of the raft port. (Consul does the same with server.<datacenter>.consul.)
const NodeName = "node.sema"

// CheckNode returns an error if cert is not a valid node certificate. It does not verify the signature.
func CheckNode(cert *x509.Certificate) error {
	var errs []error
	if err := cert.VerifyHostname(NodeName); err != nil {
		errs = append(errs, fmt.Errorf("its subject alternative names do not include %s", NodeName))
	}
	if !HasUsage(cert, x509.ExtKeyUsageServerAuth) {
		errs = append(errs, errors.New("it is not valid for server authentication"))
	}
	if !HasUsage(cert, x509.ExtKeyUsageClientAuth) {
		errs = append(errs, errors.New("it is not valid for client authentication"))
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("the certificate of %q is not a node certificate (create one with semanode cert node): %w", cert.Subject, err)
	}
	return nil
}

// HasUsage reports whether cert allows the given usage. A certificate without extended key usages
// allows all of them.
func HasUsage(cert *x509.Certificate, usage x509.ExtKeyUsage) bool {
	unrestricted := len(cert.ExtKeyUsage) == 0 && len(cert.UnknownExtKeyUsage) == 0
	return unrestricted || slices.Contains(cert.ExtKeyUsage, usage) || slices.Contains(cert.ExtKeyUsage, x509.ExtKeyUsageAny)
}
