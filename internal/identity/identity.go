// Package identity holds the rules for identities and tokens that clients share with package access.
package identity

import (
	"strings"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/text/secret"
)

// Package access exports and documents these limits.
const (
	MaxNameBytes = 64
	MaxPrefixes  = 1024
)

// ValidName reports whether name is a valid identity or group name.
func ValidName(name string) bool {
	for _, r := range name {
		if (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && (r < '0' || r > '9') && !strings.ContainsRune("._-@/:", r) {
			return false
		}
	}
	return name != "" && len(name) <= MaxNameBytes
}

// ParseToken returns text if it is a well-formed token. The error omits text.
func ParseToken(text string) (string, error) {
	if secret.IsToken(text) {
		return text, nil
	}
	return "", &sema.InvalidError{Field: "token", Value: secret.Hidden,
		Limit: `a complete token from "semanode token new": sema_ followed by 48 characters`}
}
