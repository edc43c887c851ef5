package secret

import (
	"regexp"
	"strings"
)

// JWTPrefix is the base64 encoding of the first bytes of a JSON object. It begins both the header and the claims of a JWT.
const JWTPrefix = "eyJ"

const headerAndClaims = JWTPrefix + `[\w-]{8,}\.` + JWTPrefix + `[\w-]{8,}`

var (
	wholeJWT  = regexp.MustCompile(`^` + headerAndClaims + `\.[\w-]+$`)
	jwtInText = regexp.MustCompile(headerAndClaims + `(\.[\w-]*)?`) // also matches a truncated JWT
)

// IsJWT reports whether a text has the form of a signed JWT. [Hide] hides every such text.
func IsJWT(text string) bool { return wholeJWT.MatchString(text) }

// ContainsJWT reports whether a text contains a JWT, which may be truncated.
func ContainsJWT(text string) bool {
	return strings.Contains(text, "."+JWTPrefix) && jwtInText.MatchString(text) // the first test is much faster
}

func hideJWTs(text string) string {
	if !ContainsJWT(text) {
		return text
	}
	return jwtInText.ReplaceAllLiteralString(text, Hidden)
}
