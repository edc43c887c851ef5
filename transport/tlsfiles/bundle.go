package tlsfiles

import (
	"bytes"
	"crypto/x509"
	"time"

	"github.com/semanode/sema/internal/lib/network/pki"
)

const skippedCAsWarning = "some CA certificates are not trusted, because they are indented or damaged: " +
	"repair them, or comment them out with #"

// partlyTrustedFile is the log field that names the file of a skippedCAsWarning.
type partlyTrustedFile string

// WarningLine returns the warning for the CLI, which prints only the log entries that have such a field.
func (f partlyTrustedFile) WarningLine() string { return string(f) + ": " + skippedCAsWarning }

// parseBundle is like parseCAs, but also accepts a missing newline or a byte order mark between certificates.
func parseBundle(bundle []byte, now time.Time) ([]*x509.Certificate, error) {
	all, err := parseCAs(pki.SeparateCertificates(bundle), now)
	if err == nil {
		return all, nil
	}
	// Released versions accept a file whose invalid certificates pem.Decode skips, so it must still load.
	if visible, err := parseCAs(bundle, now); err == nil {
		return visible, nil
	}
	return nil, err
}

// countCertificates returns the number of certificates in a bundle that are not commented out, even if they are
// indented or damaged.
func countCertificates(bundle []byte) int {
	count := 0
	for line := range bytes.Lines(bundle) {
		uncommented, _, _ := bytes.Cut(line, []byte("#"))
		count += bytes.Count(uncommented, []byte("-----BEGIN CERTIFICATE-----"))
	}
	return count
}
