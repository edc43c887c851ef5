package access

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"github.com/semanode/sema/internal/lib/text/textfile"
	"github.com/semanode/sema/internal/wire/identity"
)

// fetchTimeout limits one request for an issuer's keys.
const fetchTimeout = 5 * time.Second

// keyLocation describes how to get an issuer's keys.
type keyLocation struct {
	issuerURL string
	keys      string // an https URL or an absolute path
	caFile    string // optional
	tokenFile string // optional
}

// read returns the key set, which may have at most [textfile.MaxBytes].
func (l keyLocation) read(ctx context.Context) ([]byte, error) {
	for _, path := range []string{l.keys, l.caFile, l.tokenFile} {
		if err := checkRegular(path); err != nil {
			return nil, err
		}
	}
	if filepath.IsAbs(l.keys) {
		return textfile.ReadFile(l.keys)
	}
	return l.download(ctx)
}

// checkRegular returns an error if path names a file that a read could block on forever, such as a pipe.
func checkRegular(path string) error {
	if !filepath.IsAbs(path) { // empty, or a URL
		return nil
	}
	info, err := os.Stat(path)
	if err == nil && !info.Mode().IsRegular() {
		return fmt.Errorf("%s is not a regular file", path)
	}
	return err
}

// download reads the CA and the token each time, because the platform replaces them.
func (l keyLocation) download(ctx context.Context) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	req, err := l.newRequest(ctx)
	if err != nil {
		return nil, err
	}
	roots, err := l.readRoots()
	if err != nil {
		return nil, err
	}
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true}
	defer transport.CloseIdleConnections() // also ends a stalled handshake, which outlives ctx
	resp, err := transport.RoundTrip(req)  // unlike an http.Client, it follows no redirect
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("the response has status %d: check the issuer's keys and token-file", resp.StatusCode)
	}
	return textfile.Read(resp.Body)
}

func (l keyLocation) newRequest(ctx context.Context) (*http.Request, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, l.keys, nil)
	if err != nil || l.tokenFile == "" {
		return req, err
	}
	token, err := identity.ReadToken(l.tokenFile) // rejects other content, so an access file cannot make the node send a private key
	if err != nil {
		return nil, err
	}
	req.Header.Set("Authorization", "Bearer "+token)
	return req, nil
}

// readRoots returns the CAs to trust, or nil for those of the system.
func (l keyLocation) readRoots() (*x509.CertPool, error) {
	if l.caFile == "" {
		return nil, nil
	}
	data, err := textfile.ReadText(l.caFile)
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(data) {
		return nil, fmt.Errorf("the ca-file %s contains no PEM certificate", l.caFile)
	}
	return roots, nil
}
