package tlsfiles

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/testutil/pkitest"
)

// A file that is truncated within a certificate is not used. The test truncates a chain and a
// bundle at many
// lengths.
func TestTruncatedFilesAreRejected(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	t.Parallel()
	ca := pkitest.New(t)
	other := pkitest.New(t)
	pair := ca.Issue(nil)
	chain := slices.Concat(pair.Cert, other.PEM)
	bundle := slices.Concat(ca.PEM, other.PEM)
	cfg := Config{Cert: "cert.pem", Key: "key.pem", CA: "ca.pem", Use: Node}
	for name, whole := range map[string][]byte{cfg.Cert: chain, cfg.CA: bundle} {
		end := len(whole) - len(other.PEM) // end of the first certificate
		for n := 1; n <= len(whole); n++ {
			if n >= end-1 && n <= end {
				continue // truncation between two certificates cannot be detected
			}
			if nearBoundary := n < 40 || max(n-end, end-n) < 40 || n > len(whole)-40; !nearBoundary && n%testutil.Scale(16, 1) != 0 {
				continue
			}
			c := contents{cert: chain, key: pair.Key, ca: bundle}
			if name == cfg.Cert {
				c.cert = whole[:n]
			} else {
				c.ca = whole[:n]
			}
			good := n >= len(whole)-1 // only the final newline may be missing
			if _, err := c.check(cfg, time.Now()); (err == nil) != good {
				t.Fatalf("%s with %d of %d bytes, of which the first certificate has %d: %v", name, n, len(whole), end, err)
			}
		}
	}
}

func TestCertificateAppendedInUTF16IsNamedAsTheCause(t *testing.T) {
	ca := pkitest.New(t)
	pair := ca.Issue(nil)
	var appended []byte
	for _, c := range pkitest.New(t).PEM {
		appended = append(appended, c, 0)
	}
	cfg := Config{Cert: "cert.pem", Key: "key.pem", CA: "ca.pem", Use: Node}
	for name, c := range map[string]contents{
		cfg.Cert: {cert: slices.Concat(pair.Cert, appended), key: pair.Key, ca: ca.PEM},
		cfg.CA:   {cert: pair.Cert, key: pair.Key, ca: slices.Concat(ca.PEM, appended)},
	} {
		if _, err := c.check(cfg, time.Now()); err == nil || !strings.Contains(err.Error(), name) || !strings.Contains(err.Error(), "UTF-16") {
			t.Errorf("%s: got %v, want an error that names the file and the encoding", name, err)
		}
	}
}
