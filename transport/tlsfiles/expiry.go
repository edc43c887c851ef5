package tlsfiles

import (
	"crypto/x509"
	"time"
)

// How long before the end of a certificate to warn. Certificates that are valid for a few days only
// have no warning in the first part of that time.
const (
	soon     = 30 * 24 * time.Hour
	verySoon = 7 * 24 * time.Hour
	again    = 24 * time.Hour
)

// urgency says how soon a certificate expires.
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

// warn logs which certificate expires first, once a day and whenever it gets more urgent. f.mu is
// held, or f is not in use yet.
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
