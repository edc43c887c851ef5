package access

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"strings"

	"github.com/semanode/sema/internal/lib/text/secret"
	"github.com/semanode/sema/internal/wire/identity"
)

const hashPrefix = "sha256:"

// Token is a well-formed access token.
type Token string

// NewToken generates a token from 256 random bits.
func NewToken() Token {
	var random [secret.TokenRandom]byte
	rand.Read(random[:]) // never fails
	return Token(secret.NewToken(random))
}

// ParseToken checks that text is a well-formed token. The error omits text, because errors are
// logged and a mistyped token reveals most of the real one.
func ParseToken(text string) (Token, error) {
	token, err := identity.ParseToken(text)
	return Token(token), err
}

// Hash returns the token's hash, which the access file stores instead of the token.
func (t Token) Hash() Hash { return sha256.Sum256([]byte(t)) }

// Hash is the SHA-256 of a token's text.
type Hash [sha256.Size]byte

// String returns the hash in the format of the access file.
func (h Hash) String() string { return hashPrefix + hex.EncodeToString(h[:]) }

// parseHash is the inverse of [Hash.String].
func parseHash(text string) (h Hash, ok bool) {
	digits, found := strings.CutPrefix(text, hashPrefix)
	if !found || len(digits) != hex.EncodedLen(len(h)) || strings.ToLower(digits) != digits {
		return Hash{}, false
	}
	n, err := hex.Decode(h[:], []byte(digits))
	return h, err == nil && n == len(h)
}
