package secret

import (
	"encoding/base64"
	"regexp"
	"strings"
)

// JWTPrefix is the base64 encoding of the first bytes of a JSON object. It begins both the header and the claims of a JWT.
const JWTPrefix = "eyJ"

const headerAndClaims = JWTPrefix + `[\w-]{8,}\.` + JWTPrefix + `[\w-]{8,}`

var (
	wholeJWT  = regexp.MustCompile(`^` + headerAndClaims + `\.[\w-]+$`)
	jwtInText = regexp.MustCompile(headerAndClaims + `(\.[\w-]*)?`) // also matches a truncated JWT

	// usableAlgorithm matches the decoded header of every JWT that a node can accept.
	usableAlgorithm = regexp.MustCompile(`"alg"\s*:\s*"[RPE]S(256|384|512)"`)
)

// IsJWT reports whether a text has the form of a signed JWT. [Hide] hides every such text.
func IsJWT(text string) bool { return wholeJWT.MatchString(text) }

// ContainsJWT reports whether a text contains a JWT, which may be truncated.
func ContainsJWT(text string) bool {
	return strings.Contains(text, "."+JWTPrefix) && jwtInText.MatchString(text) // the first test is much faster
}

// containsUsableJWT is like [ContainsJWT], but ignores a JWT whose algorithm no node accepts, such as HS256.
func containsUsableJWT(text string) bool {
	if !ContainsJWT(text) {
		return false
	}
	// A match can begin before the header, as in "keyJob-eyJ...", so try each part at each of base64's four offsets.
	for part := range strings.SplitSeq(strings.Join(jwtInText.FindAllString(text, -1), "."), ".") {
		for offset := range min(4, len(part)) {
			if decoded, _ := base64.RawURLEncoding.DecodeString(part[offset:]); usableAlgorithm.Match(decoded) {
				return true
			}
		}
	}
	return false
}

func hideJWTs(text string) string {
	if !ContainsJWT(text) {
		return text
	}
	return jwtInText.ReplaceAllLiteralString(text, Hidden)
}
