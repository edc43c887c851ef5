package clientport

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"io"
	"net"
	"net/url"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/semanode/sema/internal/lib/network/pki"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/testutil/pkitest"
)

const day = 24 * time.Hour

// certificatePort is a port that requires client certificates. It runs in virtual time.
type certificatePort struct {
	t        *testing.T
	port     *Port
	ca       *pkitest.CA
	protocol string
	log      testutil.Buffer
}

// forEachProtocol runs test with gRPC clients and with HTTP clients.
func forEachProtocol(t *testing.T, test func(*certificatePort)) {
	for _, protocol := range []string{"h2", "http/1.1"} {
		t.Run(protocol, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := &certificatePort{t: t, ca: pkitest.New(t), protocol: protocol}
				p.port = New(Config{MaxConns: 100, HTTP: true, Logger: hclog.New(&hclog.LoggerOptions{Output: &p.log})})
				test(p)
			})
		})
	}
}

func clientCertificate(ca *pkitest.CA, name string, lifetime time.Duration) tls.Certificate {
	return ca.Cert(func(r *pki.Request) {
		pkitest.AsClient(r)
		r.Name = name
		r.From = time.Now()
		r.To = r.From.Add(lifetime)
	})
}

// dial returns the server's end of a new connection, or nil if the port rejects cert.
func (p *certificatePort) dial(cert tls.Certificate) net.Conn {
	server := p.ca.Config(nil)
	server.ClientCAs = server.RootCAs
	server.ClientAuth = tls.RequireAndVerifyClientCert
	raw, grpc, http := connect(p.t, p.port, server)
	client := tls.Client(raw, &tls.Config{Certificates: []tls.Certificate{cert}, RootCAs: p.ca.Pool(),
		ServerName: "127.0.0.1", NextProtos: []string{p.protocol}})
	go func() { _, _ = io.Copy(io.Discard, client) }()
	if conn := <-grpc; conn != nil {
		return conn
	}
	return <-http
}

// wantLines checks how often the log has message for the certificate with the given name.
func (p *certificatePort) wantLines(want int, message, name string) {
	p.t.Helper()
	synctest.Wait()
	if got := strings.Count(p.log.String(), message+`: subject="CN=`+name+`" expires=`); got != want {
		p.t.Errorf("got %d lines with %q for %s, want %d:\n%s", got, message, name, want, p.log.String())
	}
}

func TestExpiryWarningsScaleWithTheLifetime(t *testing.T) {
	for _, tc := range []struct {
		lifetime, notice time.Duration
		reminders        int
	}{
		{360 * day, 30 * day, 30},
		{10 * day, 2 * day, 2},
		{time.Hour, 12 * time.Minute, 1},
	} {
		forEachProtocol(t, func(p *certificatePort) {
			cert := clientCertificate(p.ca, "jobs", tc.lifetime)
			open := p.dial(cert)
			time.Sleep(tc.lifetime - tc.notice - time.Second)
			testutil.Must(p.t, p.dial(cert).Close())
			p.wantLines(0, expiringAtHandshake, "jobs")
			p.wantLines(0, expiringWhileOpen, "jobs")

			time.Sleep(2 * time.Second)
			testutil.Must(p.t, p.dial(cert).Close())
			p.wantLines(1, expiringAtHandshake, "jobs")
			p.wantLines(1, expiringWhileOpen, "jobs")

			time.Sleep(tc.notice - 2*time.Second)
			_, err := io.WriteString(open, "still open")
			testutil.Must(p.t, err)

			time.Sleep(2 * day)
			p.wantLines(tc.reminders, expiringWhileOpen, "jobs")
			p.wantLines(1, "closed client connection", "jobs")
		})
	}
}

func TestClosedConnectionCausesNoExpiryWarning(t *testing.T) {
	forEachProtocol(t, func(p *certificatePort) {
		testutil.Must(p.t, p.dial(clientCertificate(p.ca, "jobs", day)).Close())
		time.Sleep(2 * day)
		p.wantLines(0, expiringWhileOpen, "jobs")
	})
}

func TestExpiryWarningsAreLimitedForEachSubject(t *testing.T) {
	forEachProtocol(t, func(p *certificatePort) {
		busy := clientCertificate(p.ca, "busy", 100*day)
		quiet := clientCertificate(p.ca, "quiet", 100*day)
		time.Sleep(90 * day)
		for days := range 2 {
			for _, cert := range []tls.Certificate{busy, busy, busy, quiet} {
				p.dial(cert)
			}
			for _, name := range []string{"busy", "quiet"} {
				p.wantLines(days+1, expiringAtHandshake, name)
				p.wantLines(days, expiringWhileOpen, name)
			}
			time.Sleep(day)
		}
	})
}

func TestExpiryWarningsAreLimitedInTotal(t *testing.T) {
	var log expiryLog
	for i := range maxExpiryWarnings + 1 {
		if allowed := log.allow(expiryWarning{subject: strconv.Itoa(i)}); allowed != (i < maxExpiryWarnings) {
			t.Fatalf("warning %d: allowed = %v", i, allowed)
		}
	}
}

func TestRejectionLogsTheSubject(t *testing.T) {
	forEachProtocol(t, func(p *certificatePort) {
		certs := map[string]tls.Certificate{
			"expired":   clientCertificate(p.ca, "expired", time.Minute),
			"untrusted": clientCertificate(pkitest.New(p.t), "untrusted", day),
			"a node":    p.ca.Cert(func(r *pki.Request) { r.Client = false }),
		}
		time.Sleep(time.Hour)
		for name, cert := range certs {
			if p.dial(cert) != nil {
				p.t.Errorf("the port accepted %q", name)
			}
			p.wantLines(1, "rejected client connection", name)
		}
	})
}

func TestSubjectNamesTheClientBriefly(t *testing.T) {
	jobs := pkix.Name{CommonName: "jobs", Organization: []string{"shop"}}
	long := strings.Repeat("a", 2*maxSubjectLength)
	for want, cert := range map[string]*x509.Certificate{
		"CN=jobs,O=shop":        {Subject: jobs, DNSNames: []string{"jobs.example"}},
		"jobs.example":          {DNSNames: []string{"jobs.example"}},
		"spiffe://shop/jobs":    {URIs: []*url.URL{{Scheme: "spiffe", Host: "shop", Path: "/jobs"}}},
		"CN=jobs":               {Subject: jobs, RawSubject: []byte(long)},
		long[:maxSubjectLength]: {DNSNames: []string{long}},
	} {
		if got := subjectOf(cert); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
