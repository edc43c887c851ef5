package tlsfiles

import (
	"crypto/x509"
	"time"
)

// When to warn about a certificate's expiry. For a short-lived certificate, urgencyOf reduces the first
// two to a fraction of its lifetime.
const (
	warnBefore  = 30 * 24 * time.Hour
	errorBefore = 7 * 24 * time.Hour
	repeatEvery = 24 * time.Hour
)

// urgency classifies how soon a certificate expires.
type urgency int

const (
	notExpiring urgency = iota
	expiresSoon
	expiresVerySoon
	expired
)

func urgencyOf(c *x509.Certificate, now time.Time) urgency {
	left := c.NotAfter.Sub(now)
	life := c.NotAfter.Sub(c.NotBefore)
	switch {
	case left < 0:
		return expired
	case left < min(errorBefore, life/10):
		return expiresVerySoon
	case left < min(warnBefore, life/3):
		return expiresSoon
	}
	return notExpiring
}

// warnOfExpiry logs the most urgent expiry among the certificates, once a day and whenever the urgency
// rises. f.mu must be held, unless f is not shared yet.
func (f *Files) warnOfExpiry(m *material, now time.Time) {
	worst := notExpiring
	path := f.cfg.Cert
	first := m.leaf
	for _, c := range m.chain {
		if u := urgencyOf(c, now); u > worst {
			worst = u
			first = c
		}
	}
	for _, a := range m.authorities {
		if u := urgencyOf(a, now); u > worst {
			worst = u
			path = f.cfg.CA
			first = a
		}
	}
	warnedRecently := worst <= f.warnedUrgency && now.Sub(f.warnedAt) < repeatEvery
	if worst == notExpiring || warnedRecently {
		return
	}
	f.warnedAt = now
	f.warnedUrgency = worst
	log := f.cfg.Logger.Warn
	message := "certificate expires soon: renew it"
	switch worst {
	case expiresVerySoon:
		log = f.cfg.Logger.Error
	case expired:
		log = f.cfg.Logger.Error
		message = "certificate has expired and new connections will fail: renew it"
	}
	log(message, "file", path, "subject", first.Subject, "expires", formatTime(first.NotAfter))
}
