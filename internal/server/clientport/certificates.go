package clientport

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc/credentials"
)

const (
	// maxExpiryNotice is how long before a client certificate expires the warnings begin; see [firstWarning].
	maxExpiryNotice = 30 * 24 * time.Hour
	// In each expiryWarningPeriod, a port logs at most maxExpiryWarnings, all of them different.
	expiryWarningPeriod = 24 * time.Hour
	maxExpiryWarnings   = 1000
	// maxSubjectLength limits a subject in the log, because any peer can present a certificate.
	maxSubjectLength = 512
)

const (
	expiringAtHandshake = "client certificate expires soon: renew it"
	// A client that has loaded a new certificate presents it only on its next connection.
	expiringWhileOpen = "client certificate of an open connection expires soon: " +
		"renew it, unless the client has already loaded a new one"
)

var errCertificate = errors.New("client certificate is no longer valid: reconnect with a new one")

// expireWith closes the connection when the client's certificate, if any, expires. Otherwise the
// certificate's permissions would last as long as the connection. It also logs warnings before then.
func (c *Conn) expireWith(info credentials.AuthInfo) {
	secured, ok := info.(credentials.TLSInfo)
	if !ok || len(secured.State.VerifiedChains) == 0 {
		return
	}
	cert := secured.State.VerifiedChains[0][0]
	untilWarning := time.Until(firstWarning(cert))
	if untilWarning <= 0 {
		c.port.expiries.warn(expiringAtHandshake, cert, c.RemoteAddr())
		untilWarning = expiryWarningPeriod
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.expiry = time.AfterFunc(time.Until(cert.NotAfter), func() { c.hangUp(errCertificate, certificateFields(cert)...) })
	c.reminder = time.AfterFunc(untilWarning, func() { c.remind(cert) })
}

// remind logs that the connection's certificate expires soon, and schedules the next reminder.
func (c *Conn) remind(cert *x509.Certificate) {
	if time.Until(cert.NotAfter) <= 0 {
		return
	}
	c.port.expiries.warn(expiringWhileOpen, cert, c.RemoteAddr())
	c.mu.Lock()
	defer c.mu.Unlock()
	select {
	case <-c.closed:
	default:
		c.reminder.Reset(expiryWarningPeriod)
	}
}

// firstWarning returns when the warnings about cert begin. Automatic renewal usually leaves a third of the
// lifetime, so a certificate with only a fifth left is overdue.
func firstWarning(cert *x509.Certificate) time.Time {
	lifetime := cert.NotAfter.Sub(cert.NotBefore)
	return cert.NotAfter.Add(-min(maxExpiryNotice, lifetime/5))
}

// expiryLog logs warnings about expiring client certificates. It limits their rate for each subject, so that
// a client that connects often cannot hide the others. It is safe for concurrent use.
type expiryLog struct {
	log hclog.Logger

	mu          sync.Mutex
	periodStart time.Time
	logged      map[expiryWarning]bool // since periodStart
}

type expiryWarning struct{ message, subject string }

func (l *expiryLog) warn(message string, cert *x509.Certificate, from net.Addr) {
	if l.allow(expiryWarning{message, subjectOf(cert)}) {
		l.log.Warn(message, append(certificateFields(cert), "from", from)...)
	}
}

func (l *expiryLog) allow(warning expiryWarning) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.periodStart) >= expiryWarningPeriod {
		l.periodStart = time.Now()
		l.logged = make(map[expiryWarning]bool)
	}
	if l.logged[warning] || len(l.logged) >= maxExpiryWarnings {
		return false
	}
	l.logged[warning] = true
	return true
}

// rejectedCertificateFields returns the log fields of the certificate that a handshake rejected, if there is one.
func rejectedCertificateFields(handshakeErr error) []any {
	rejected, ok := errors.AsType[*tls.CertificateVerificationError](handshakeErr)
	if !ok || len(rejected.UnverifiedCertificates) == 0 {
		return nil
	}
	return certificateFields(rejected.UnverifiedCertificates[0])
}

func certificateFields(cert *x509.Certificate) []any {
	return []any{"subject", hclog.Quote(subjectOf(cert)), "expires", cert.NotAfter.UTC().Format(time.RFC3339)}
}

// subjectOf returns the subject of cert, which may be unverified. Without a common name, it prefers an
// alternative name, by which the access file would identify the client.
func subjectOf(cert *x509.Certificate) string {
	unnamed := cert.Subject.CommonName == ""
	var subject string
	switch {
	case unnamed && len(cert.URIs) > 0:
		subject = cert.URIs[0].String()
	case unnamed && len(cert.DNSNames) > 0:
		subject = cert.DNSNames[0]
	case len(cert.RawSubject) > maxSubjectLength: // formatting thousands of attributes would be slow
		subject = "CN=" + cert.Subject.CommonName
	default:
		subject = cert.Subject.String()
	}
	return fmt.Sprintf("%.*s", maxSubjectLength, subject)
}
