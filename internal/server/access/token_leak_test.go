package access_test

import (
	"bytes"
	"crypto/sha256"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/semanode/sema/internal/lib/text/secret"
	"github.com/semanode/sema/internal/server/access"
)

// leaks reports whether text contains a part of the token that is long enough to be useful.
func leaks(text, token string) bool {
	digits := strings.TrimPrefix(token, "sema_")
	for at := 0; at+12 <= len(digits); at++ {
		if strings.Contains(text, digits[at:at+12]) {
			return true
		}
	}
	return false
}

// filesWithMisplacedTokens are files with T in the place of a misplaced token.
var filesWithMisplacedTokens = map[string]string{
	"a token in place of its hash":      `{identities: [{name: a, tokens: [T]}], rules: []}`,
	"in quotes":                         `{identities: [{name: a, tokens: ["T"]}], rules: []}`,
	"with spaces":                       `{identities: [{name: a, tokens: [" T "]}], rules: []}`,
	"behind sha256:":                    `{identities: [{name: a, tokens: ["sha256:T"]}], rules: []}`,
	"no list":                           `{identities: [{name: a, tokens: T}], rules: []}`,
	"a mapping":                         `{identities: [{name: a, tokens: {T: x}}], rules: []}`,
	"a list in the list":                `{identities: [{name: a, tokens: [[T]]}], rules: []}`,
	"under an unknown key":              `{identities: [{name: a, token: T}], rules: []}`,
	"as a key":                          `{identities: [{name: a, T: x}], rules: []}`,
	"as a key of the file":              `{T: x, identities: [], rules: []}`,
	"as the whole file":                 `T`,
	"as a name":                         `{identities: [{name: T}], rules: []}`,
	"as a name, twice":                  `{identities: [{name: T, certificate: {cn: [a]}}, {name: T, certificate: {cn: [b]}}], rules: []}`,
	"as an identity":                    `{identities: [T], rules: []}`,
	"as identities":                     `{identities: T, rules: T}`,
	"in a rule's who":                   `{identities: [{name: a, certificate: {cn: [a]}}], rules: [{who: [T], names: [x], rights: [read]}]}`,
	"in a rule's rights":                `{identities: [{name: a, certificate: {cn: [a]}}], rules: [{who: [a], names: [x], rights: [T]}]}`,
	"as a rule":                         `{identities: [{name: a, certificate: {cn: [a]}}], rules: [T]}`,
	"as a group":                        `{identities: [{name: a, certificate: {cn: [a]}}], groups: {T: x}, rules: []}`,
	"in a group":                        `{identities: [{name: a, certificate: {cn: [a]}}], groups: {g: [T]}, rules: []}`,
	"as a limit":                        `{identities: [{name: a, certificate: {cn: [a]}, limits: {holds: T}}], rules: []}`,
	"as limits":                         `{identities: [{name: a, certificate: {cn: [a]}, limits: T}], rules: []}`,
	"as a certificate":                  `{identities: [{name: a, certificate: T}], rules: []}`,
	"as an alias":                       `{identities: [{name: a, tokens: [*T]}], rules: []}`,
	"as an anchor":                      `{identities: [{name: a, tokens: [&T x, *T]}], rules: []}`,
	"as a tag":                          `{identities: [{name: a, tokens: [!T x]}], rules: []}`,
	"behind a tag handle":               `{identities: [{name: a, tokens: [!T!x x]}], rules: []}`,
	"in invalid YAML":                   "identities:\n  - T: : T\n T",
	"in a file with a quote left open":  "identities:\n  - name: \"T\n",
	"after a tab":                       "identities:\n\t- T\n",
	"in double quotes with a backslash": `{identities: ["\T"], rules: []}`,
}

// Wherever in the file a token is, complete or in part, error messages do not repeat it.
func TestMisplacedTokenIsNotShown(t *testing.T) {
	// The token is fixed, because fragments are detected heuristically and a random one may look like a word.
	token := secret.NewToken(sha256.Sum256([]byte("token")))
	for form, text := range map[string]string{
		"complete": token, "without its prefix": token[5:], "cut off": token[:len(token)-3], "cut short": token[:30],
		"too long": token + "x", "in two": token[:30] + " " + token[30:],
	} {
		for where, file := range filesWithMisplacedTokens {
			_, err := access.Parse([]byte(strings.ReplaceAll(file, "T", text)))
			if err == nil {
				t.Errorf("%s, %s: the file was accepted", where, form)
			} else if leaks(err.Error(), text) {
				t.Errorf("%s, %s: %v", where, form, err)
			}
		}
	}
	// Other text in the place of a hash is not shown either.
	for _, file := range []string{"hunter2", `{identities: [{name: a, tokens: [hunter2]}, {name: b, tokens: hunter2}], rules: []}`} {
		if _, err := access.Parse([]byte(file)); err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: %v", file, err)
		}
	}
}

// A running node keeps its rules if the new file has a token in the wrong place. The log names the
// line, but not the token.
func TestRunningNodeHidesToken(t *testing.T) {
	token := access.NewToken()
	file := filepath.Join(t.TempDir(), "access.yaml")
	write := func(text string) {
		if err := os.WriteFile(file, []byte("identities:\n  - name: a\n    tokens: "+text+"\nrules:\n  - {who: [a], names: [x], rights: [read]}\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write(`["` + token.Hash().String() + `"]`)
	var log bytes.Buffer
	c, err := access.Open(access.Config{File: file, Every: time.Hour, Settle: time.Millisecond, Logger: hclog.New(&hclog.LoggerOptions{Output: &log})})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for _, text := range []string{string(token), `["` + string(token) + `"]`} {
		log.Reset()
		write(text)
		if err := c.Reload(); err == nil || leaks(err.Error(), string(token)) {
			t.Errorf("%v", err)
		}
		if leaks(log.String(), string(token)) || !strings.Contains(log.String(), "line 3: identities[0].tokens") {
			t.Errorf("the log: %s", log.String())
		}
		if id, err := c.Policy().ByToken(string(token)); err != nil || id.Name() != "a" {
			t.Errorf("the previous rules no longer apply: %v", err)
		}
	}
}

// A complete token is rejected even where any text is allowed, because other users could read it there.
func TestParseRejectsCompleteToken(t *testing.T) {
	token := string(access.NewToken())
	for _, file := range []string{
		`{identities: [{name: T, certificate: {cn: [a]}}], rules: []}`,
		`{identities: [{name: a, certificate: {cn: [T]}}], rules: []}`,
		`{identities: [{name: a, certificate: {cn: [a]}}], groups: {T: [a]}, rules: []}`,
		`{identities: [{name: a, certificate: {cn: [a]}}], rules: [{who: [a], names: [T], rights: [read]}]}`,
	} {
		for _, text := range []string{token, strings.TrimPrefix(token, "sema_")} {
			_, err := access.Parse([]byte(strings.ReplaceAll(file, "T", `"`+text+`"`)))
			if err == nil || !strings.Contains(err.Error(), "revoke this token") || leaks(err.Error(), token) {
				t.Errorf("%s: %v", file, err)
			}
		}
	}
}
