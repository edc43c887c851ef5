package secret_test

import (
	"strings"
	"testing"

	"github.com/semanode/sema/internal/lib/text/secret"
	"github.com/semanode/sema/internal/testutil/jwttest"
)

func TestJWTIsFoundAndHidden(t *testing.T) {
	token := jwttest.NewKey("key").Sign(nil)
	for _, text := range []string{token, "jobs/x" + token + "/1", `"Bearer ` + token + `"`, token[:len(token)-20], token[:100]} {
		if secret.Find(text) != "an access token" || !secret.ContainsToken(text) {
			t.Errorf("no token was found in %s", text)
		}
		hidden := secret.Hide(text)
		if strings.Contains(hidden, "eyJ") || strings.Contains(hidden, token[len(token)-40:len(token)-20]) {
			t.Errorf("got %s", hidden)
		}
		if secret.IsJWT(text) && !strings.HasPrefix(token, text) {
			t.Errorf("%s has the form of a JWT", text)
		}
	}
	for _, harmless := range []string{"a.b.c", "keyJournal.eyJ", "page/eyJvZmZzZXQiOjEwMH0.next"} {
		if secret.ContainsToken(harmless) || secret.Hide(harmless) != harmless {
			t.Errorf("%s is treated as a secret", harmless)
		}
	}
}

func TestJWTIsFoundAfterTextThatResemblesOne(t *testing.T) {
	token := jwttest.NewKey("key").Sign(nil)
	const page = "eyJvZmZzZXQiOjEwMH0."
	for _, before := range []string{"keyJ", "keyJ-", "keyJo-", "keyJob-", page, page + page, jwttest.ApplicationKey.Sign(nil) + "/"} {
		if !secret.ContainsToken(before + token) {
			t.Errorf("no token was found after %s", before)
		}
	}
}

func TestJWTThatNoNodeAcceptsIsOnlyHidden(t *testing.T) {
	for _, text := range []string{"refresh-lock:" + jwttest.ApplicationKey.Sign(nil), "report.eyJ0ZW5hbnQiOjF9.eyJtb250aCI6MTJ9"} {
		if secret.Find(text) != "" || secret.ContainsToken(text) {
			t.Errorf("%s is treated as an access token", text)
		}
		if hidden := secret.Hide(text); strings.Contains(hidden, "eyJ") {
			t.Errorf("got %s", hidden)
		}
	}
}
