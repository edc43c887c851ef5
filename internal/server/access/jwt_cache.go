package access

import (
	"crypto/sha256"
	"sync"
	"time"
)

// maxCachedJWTs limits the size of a [jwtCache]. A full cache is emptied.
const maxCachedJWTs = 1 << 16

// jwtCache remembers the JWTs that one policy has accepted, because an HTTP client repeats its JWT in every request.
type jwtCache struct {
	accepted sync.Map // from Hash to acceptedJWT

	mu    sync.Mutex // held during a verification, so that unauthenticated callers can occupy at most one core
	count int        // insertions since accepted was last emptied
}

// loadOrVerify returns the remembered result for a JWT that is still valid, without blocking. Otherwise it calls verify.
func (c *jwtCache) loadOrVerify(text string, verify func(string) (acceptedJWT, error)) (acceptedJWT, error) {
	hash := Hash(sha256.Sum256([]byte(text)))
	if accepted, ok := c.load(hash); ok {
		return accepted, nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if accepted, ok := c.load(hash); ok { // after a rotation, many requests arrive with the same new JWT
		return accepted, nil
	}
	accepted, err := verify(text)
	if err != nil {
		return acceptedJWT{}, err
	}
	if c.count == maxCachedJWTs {
		c.accepted.Clear()
		c.count = 0
	}
	c.accepted.Store(hash, accepted)
	c.count++
	return accepted, nil
}

func (c *jwtCache) load(hash Hash) (acceptedJWT, bool) {
	value, _ := c.accepted.Load(hash)
	accepted, found := value.(acceptedJWT)
	return accepted, found && time.Now().Before(accepted.until)
}
