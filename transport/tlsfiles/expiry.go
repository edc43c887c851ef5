package tlsfiles

import (
	"crypto/x509"
	"time"
)

// When to warn about a certificate's expiry. For a short-lived certificate, urgencyOf reduces the first
// two to a fraction of its lifetime.
const (
	soon     = 30 * 24 * time.Hour
	verySoon = 7 * 24 * time.Hour
	again    = 24 * time.Hour
)

// urgency classifies how soon a certificate expires.
type urgency int

const (
	fine urgency = iota
	nearing
	near
	over
)

func urgencyOf(c *x509.Certificate, now time.Time) urgency {
	left, life := c.NotAfter.Sub(now), c.NotAfter.Sub(c.NotBefore)
	switch {
	case left < 0:
		return over
	case left < min(verySoon, life/10):
		return near
	case left < min(soon, life/3):
		return nearing
	}
	return fine
}

// warnOfExpiry logs the most urgent expiry among the certificates, once a day and whenever the urgency
// rises. f.mu must be held, unless f is not shared yet.
func (f *Files) warn(m *material, now time.Time) {
	worst, path, first := fine, f.cfg.Cert, m.leaf
	if first != nil {
		worst = urgencyOf(first, now)
	}
	for _, a := range m.authorities {
		if g := urgencyOf(a, now); g > worst {
			worst, path, first = g, f.cfg.CA, a
		}
	}
	if worst == fine || worst <= f.warnedOf && now.Sub(f.warned) < again {
		return
	}
	f.warned, f.warnedOf = now, worst
	tell, what := f.cfg.Logger.Warn, "certificate expires soon: renew it"
	switch worst {
	case near:
		tell = f.cfg.Logger.Error
	case over:
		tell, what = f.cfg.Logger.Error, "certificate has expired and new connections will fail: renew it"
	}
	tell(what, "file", path, "subject", first.Subject, "expires", stamp(first.NotAfter))
}
