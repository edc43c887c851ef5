// Package secret detects and hides secrets in human-readable text. If a user passes a secret in the
// wrong place, an error message would repeat it and leak it into logs. All output to a terminal or a
// log therefore passes through [Hide].
//
// It detects access tokens, even if they lack their prefix, are truncated or are split in two; JWTs;
// PEM private keys; and passwords in URLs. A bare password looks like any other word, so code that expects
// one must not print the value.
package secret

import (
	"strings"
	"unicode/utf8"
)

// Hidden replaces a secret.
const Hidden = "(not shown)"

// Find returns the kind of secret that text certainly contains, "an access token" or "a private key",
// or "" if there is none. A JWT counts only if a node could accept it.
func Find(text string) string {
	if hideKeys(text) != text {
		return "a private key"
	}
	if containsUsableJWT(text) {
		return "an access token"
	}
	for word := range strings.FieldsFuncSeq(text, func(r rune) bool { return r >= utf8.RuneSelf || !isTokenChar(byte(r)) }) {
		if hasTokenBody(word) {
			return "an access token"
		}
	}
	return ""
}

// Hide returns the text with its secrets replaced by [Hidden]. Text without secrets is unchanged.
func Hide(text string) string {
	hidden := hidePasswords(hideTokens(hideJWTs(hideKeys(text))))
	if hidden != text || strings.Contains(text, TokenPrefix+" ") { // the rest of a broken token may be in another word
		return hideRandom(hidden, true)
	}
	return text
}

// Suspect is [Hide] for places where a secret is likely: it also hides everything that looks
// random, and logins outside of URLs.
func Suspect(text string) string {
	return hideRandom(hideLogins(Hide(text), false), false)
}

// pemMark ends both the first and the last line of a private key.
const pemMark = "PRIVATE KEY-----"

func hideKeys(text string) string {
	before, after, found := strings.Cut(text, pemMark)
	if body := findKeyBody(before); body >= 0 { // a key without its first line
		before = text[:body]
		after = text[body:]
	} else if !found {
		return text
	} else if at := max(strings.LastIndex(before, "-----BEGIN"), strings.LastIndex(before, "-----END")); at >= 0 {
		before = before[:at]
	}
	if _, rest, ended := strings.Cut(after, pemMark); ended {
		after = rest
	} else if at := strings.IndexAny(after, `"'`); at >= 0 { // the key is truncated, and ends with a quotation mark
		after = after[at:]
	} else {
		after = ""
	}
	return before + Hidden + hideKeys(after)
}

// keyPrefixes lists how base64-encoded elliptic-curve private keys start, in SEC 1 and PKCS #8. RSA
// keys start with their length, so findKeyBody searches for what follows it.
var keyPrefixes = []string{"MHcCAQEE", "MIGkAgEBB", "MIHcAgEBB", "MIGHAgEAMB", "MIG2AgEAMB", "MIHuAgEAMB", "MC4CAQAwBQ"}

// findKeyBody returns where the base64 text of a private key begins, or -1.
func findKeyBody(text string) int {
	for _, begin := range keyPrefixes {
		if at := strings.Index(text, begin); at >= 0 {
			return at
		}
	}
	for _, mark := range []string{"IBAAKC", "IBADAN"} {
		if at := strings.Index(text, mark) - len("MIIEow"); at >= 0 && text[at:at+3] == "MII" {
			return at
		}
	}
	return -1
}

func hidePasswords(text string) string {
	if !strings.Contains(text, "://") { // most texts have no URL, and this is much faster
		return text
	}
	return hideLogins(text, true)
}

// IsLogin reports whether a text is USER:PASSWORD@HOST.
func IsLogin(text string) bool {
	return text != "" && strings.HasPrefix(hideLogins(text, false), Hidden)
}

// hideLogins hides USER:PASSWORD before an @. If inURLs is set, it does so only in URLs, because a lock
// owner such as nightly:root@host:7 looks like a login.
func hideLogins(text string, inURLs bool) string {
	return replaceWords(text, func(c byte) bool { return c > ' ' && !strings.ContainsRune(`"'<>`, rune(c)) }, func(word string) string {
		at := strings.LastIndexByte(word, '@')
		if at < 0 {
			return word
		}
		first := 0
		inURL := false
		if scheme := strings.Index(word, "://"); scheme >= 0 && scheme < at {
			first = scheme + len("://")
			inURL = true
		} else if user, _, found := strings.Cut(word[:at], ":"); found { // a path may precede the user
			first = strings.LastIndexByte(user, '/') + 1
		}
		if isLogin(word[first:at]) && (inURL || !inURLs) {
			return word[:first] + Hidden + word[at:]
		}
		return word
	})
}

// isLogin reports whether what is before the @ of a URL is USER:PASSWORD, and not HOST:PORT/PATH.
func isLogin(text string) bool {
	user, password, found := strings.Cut(text, ":")
	port, _, path := strings.Cut(password, "/")
	return found && !strings.Contains(user, "/") && !(path && strings.Trim(port, "0123456789") == "")
}

// hideRandom hides words that look random. If known is set, the text certainly contains a secret, so
// shorter words are also suspicious.
func hideRandom(text string, known bool) string {
	return replaceWords(text, isTokenChar, func(word string) string {
		w := analyze(word)
		suspicious := known && (w.looksRandom(12) || w.manyCapitals(16))
		capitalsAndDigits := w.digits > 0 && w.manyCapitals(20)
		if suspicious || capitalsAndDigits {
			return Hidden
		}
		for part := range strings.FieldsFuncSeq(word, func(r rune) bool { return r == '-' || r == '_' }) {
			w := analyze(part)
			longAndMixed := w.digits > 0 && w.upper > 0 && w.lower > 0 && len(part) >= 20
			if w.looksRandom(12) || longAndMixed {
				return Hidden
			}
		}
		return word
	})
}

// wordShape counts the kinds of characters in a word.
type wordShape struct {
	length               int
	upper, lower, digits int
	kindChanges          int // transitions between character classes
}

func analyze(word string) wordShape {
	w := wordShape{length: len(word)}
	var previous *int
	for i := range len(word) {
		other := 0
		current := &other
		switch c := word[i]; {
		case c >= 'A' && c <= 'Z':
			current = &w.upper
		case c >= 'a' && c <= 'z':
			current = &w.lower
		case c >= '0' && c <= '9':
			current = &w.digits
		}
		*current++
		if previous != nil && current != previous {
			w.kindChanges++
		}
		previous = current
	}
	return w
}

// looksRandom reports whether a word of at least minLength bytes mixes upper case, lower case and
// digits as random text does. In random text, two out of three characters are followed by one of
// another class; names change class less often.
func (w wordShape) looksRandom(minLength int) bool {
	return w.length >= minLength && w.upper > 0 && w.upper < w.length && 3*w.kindChanges >= w.length-1
}

// manyCapitals reports whether a mixed-case word of at least minLength bytes has more upper-case
// letters than is usual for a name.
func (w wordShape) manyCapitals(minLength int) bool {
	return w.length >= minLength && w.upper >= 4 && w.lower > 0
}

// replaceWords replaces each run of bytes for which in is true.
func replaceWords(text string, in func(byte) bool, replace func(word string) string) string {
	var b strings.Builder
	done := 0
	for at := 0; at < len(text); at++ {
		from := at
		for at < len(text) && in(text[at]) {
			at++
		}
		if from == at {
			continue
		}
		if word := text[from:at]; replace(word) != word {
			b.WriteString(text[done:from])
			b.WriteString(replace(word))
			done = at
		}
	}
	if done == 0 {
		return text
	}
	b.WriteString(text[done:])
	return b.String()
}
