package access_test

import (
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"encoding/base64"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/lib/text/secret"
	"github.com/semanode/sema/internal/server/access"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/testutil/fuzz"
	"github.com/semanode/sema/internal/testutil/jwttest"
	"github.com/semanode/sema/internal/wire/identity"
)

var firstKey, secondKey = jwttest.NewKey("first"), jwttest.NewKey("second")

var rsaKey = sync.OnceValue(func() *rsa.PrivateKey {
	key, _ := rsa.GenerateKey(rand.Reader, 2048) // cannot fail for this size
	return key
})

const billingByJWT = "identities: [{name: billing, " + jwttest.Subjects + "}]\nrules: [{who: [billing], rights: [admin]}]\n"

// trusting is a Control whose only issuer has its keys in a file. It needs virtual time.
type trusting struct {
	*access.Control
	t              *testing.T
	log            *log
	file, keysFile string
	savedKeys      string
}

func trust(t *testing.T, keySet string) *trusting {
	dir := t.TempDir()
	c := &trusting{t: t, file: filepath.Join(dir, "access.yaml"), keysFile: filepath.Join(dir, "keys.json"), savedKeys: filepath.Join(dir, "saved")}
	write(t, c.keysFile, keySet)
	write(t, c.file, jwttest.Issuers(c.keysFile)+billingByJWT)
	c.start()
	return c
}

func (c *trusting) start() {
	c.Control, c.log = open(c.t, c.file, time.Hour)
	c.FetchKeys(c.savedKeys)
	synctest.Wait()
}

func (c *trusting) check(token string) error {
	_, _, err := c.Policy().ByJWT(token)
	return err
}

func (c *trusting) want(token string, want error) {
	c.t.Helper()
	if err := c.check(token); !errors.Is(err, want) {
		c.t.Errorf("got %v, want %v", err, want)
	}
}

// pass lets virtual time pass, and waits for the work that is due.
func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func encode(text string) string { return base64.RawURLEncoding.EncodeToString([]byte(text)) }

func TestJWTWithEachAlgorithmIsAccepted(t *testing.T) {
	testutil.Slow(t)
	keys := []jwttest.Key{firstKey}
	for _, algorithm := range []jose.SignatureAlgorithm{jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512} {
		keys = append(keys, jwttest.Key{ID: string(algorithm), Algorithm: algorithm, Private: rsaKey()})
	}
	for algorithm, curve := range map[jose.SignatureAlgorithm]elliptic.Curve{jose.ES384: elliptic.P384(), jose.ES512: elliptic.P521()} {
		private, err := ecdsa.GenerateKey(curve, rand.Reader)
		testutil.Must(t, err)
		keys = append(keys, jwttest.Key{ID: string(algorithm), Algorithm: algorithm, Private: private})
	}
	synctest.Test(t, func(t *testing.T) {
		c := trust(t, jwttest.KeySet(keys...))
		for _, key := range keys {
			token := key.Sign(jwttest.Claims{"aud": jwttest.Audience})
			id, _, err := c.Policy().ByJWT(token)
			if err != nil || id.Name() != "billing" {
				t.Errorf("%s: got %v, %v", key.Algorithm, id, err)
			}
			if !secret.ContainsToken(token) {
				t.Errorf("%s: the JWT could become a lock's name", key.Algorithm)
			}
		}
	})
}

func TestInvalidJWTIsRejected(t *testing.T) {
	testutil.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		onlyRS256 := jwttest.Key{ID: "rsa", Algorithm: jose.RS256, Private: rsaKey()}
		keySet := strings.Replace(jwttest.KeySet(firstKey, onlyRS256), `"kid":"rsa"`, `"kid":"rsa","alg":"RS256"`, 1)
		c := trust(t, keySet)
		valid := strings.Split(firstKey.Sign(nil), ".")
		unsigned := encode(`{"alg":"none","kid":"first"}`) + "." + valid[1] + "."
		_, edwards, _ := ed25519.GenerateKey(rand.Reader)
		now := time.Now().Unix()
		const private = "private-claim"
		for name, tc := range map[string]struct{ token, want string }{
			"no expiry":            {firstKey.Sign(jwttest.Claims{"exp": nil}), `no "exp"`},
			"expired":              {firstKey.Sign(jwttest.Claims{"exp": now - 60}), "clock shows 2000-01-01T00:00:00Z"},
			"expired, unknown key": {secondKey.Sign(jwttest.Claims{"exp": now - 60, "sub": private}), "the JWT expired at"},
			"not yet valid":        {firstKey.Sign(jwttest.Claims{"nbf": now + 61}), "clock shows 2000-01-01T00:00:00Z"},
			"issued in the future": {firstKey.Sign(jwttest.Claims{"iat": now + 61}), "clock shows 2000-01-01T00:00:00Z"},
			"no audience":          {firstKey.Sign(jwttest.Claims{"aud": nil}), "another audience"},
			"another audience":     {firstKey.Sign(jwttest.Claims{"aud": "vault"}), "another audience"},
			"no subject":           {firstKey.Sign(jwttest.Claims{"sub": nil}), "no identity"},
			"longer subject":       {firstKey.Sign(jwttest.Claims{"sub": jwttest.Subject + "2"}), "no identity"},
			"shorter subject":      {firstKey.Sign(jwttest.Claims{"sub": "system:serviceaccount:billing:"}), "no identity"},
			"no issuer":            {firstKey.Sign(jwttest.Claims{"iss": nil}), `"iss"`},
			"another issuer":       {firstKey.Sign(jwttest.Claims{"iss": private}), `"iss"`},
			"another key":          {jwttest.NewKey("first").Sign(jwttest.Claims{"sub": private, "aud": private, "exp": 1}), "signature"},
			"no key ID":            {jwttest.Key{Algorithm: jose.ES256, Private: firstKey.Private}.Sign(nil), `no "kid"`},
			"changed claims":       {valid[0] + "." + strings.Split(firstKey.Sign(nil), ".")[1] + "." + valid[2], "signature"},
			"alg none":             {unsigned, "algorithm"},
			"alg none, signed":     {unsigned + valid[2], "algorithm"},
			"HMAC":                 {jwttest.Key{ID: "first", Algorithm: jose.HS256, Private: []byte(keySet)}.Sign(nil), "not one of RS, PS and ES"},
			"EdDSA":                {jwttest.Key{ID: "first", Algorithm: jose.EdDSA, Private: edwards}.Sign(nil), "not one of RS, PS and ES"},
			"not the key's alg":    {jwttest.Key{ID: "rsa", Algorithm: jose.PS256, Private: rsaKey()}.Sign(nil), "not that of its key"},
			"too large":            {firstKey.Sign(jwttest.Claims{"padding": strings.Repeat("x", 6<<10)}), "8 KiB"},
			"expiry of wrong type": {firstKey.Sign(jwttest.Claims{"exp": private}), "malformed"},
		} {
			err := c.check(tc.token)
			if !errors.Is(err, sema.ErrUnauthenticated) || errors.Is(err, identity.ErrTemporary) || !strings.Contains(err.Error(), tc.want) {
				t.Errorf("%s: got %v, want a final rejection with %q", name, err, tc.want)
			} else if strings.Contains(err.Error(), private) || strings.Contains(err.Error(), "eyJ") {
				t.Errorf("%s: the error quotes the JWT: %v", name, err)
			}
		}
		c.want(firstKey.Sign(jwttest.Claims{"padding": strings.Repeat("x", 5<<10), "nbf": now + 60, "exp": now - 59}), nil)
	})
}

func TestIssuersShareNeitherKeysNorSubjects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := trust(t, jwttest.KeySet(firstKey))
		otherKey := jwttest.NewKey("first")
		otherFile := filepath.Join(t.TempDir(), "other.json")
		write(t, otherFile, jwttest.KeySet(otherKey))
		other := fmt.Sprintf("[{name: other, url: other, audience: %s, keys: %q}, ", jwttest.Audience, otherFile)
		write(t, c.file, strings.Replace(jwttest.Issuers(c.keysFile), "[", other, 1)+billingByJWT)
		testutil.Must(t, c.Reload())
		synctest.Wait()

		c.want(firstKey.Sign(nil), nil)
		c.want(otherKey.Sign(nil), sema.ErrUnauthenticated)
		if err := c.check(otherKey.Sign(jwttest.Claims{"iss": "other"})); err == nil || !strings.Contains(err.Error(), "no identity") {
			t.Errorf("the same subject at another issuer: got %v", err)
		}
	})
}

func TestRememberedJWTExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := trust(t, jwttest.KeySet(firstKey))
		token := firstKey.Sign(nil)
		want := time.Now().Truncate(time.Second).Add(time.Hour + time.Minute)
		if _, until, err := c.Policy().ByJWT(token); err != nil || !until.Equal(want) {
			t.Fatalf("got %v, %v, want %v", until, err, want)
		}
		pass(time.Until(want) - 1)
		c.want(token, nil)
		pass(1)
		c.want(token, sema.ErrUnauthenticated)
	})
}

func TestDeletedSubjectEndsRememberedJWT(t *testing.T) {
	for name, rest := range map[string]string{
		"valid file":    "identities:\n- name: billing\n  jwt:\nrules: []\n",
		"rejected file": "identities: []\nrules: [{who: [billing], rights: [admin]}]\n",
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := trust(t, jwttest.KeySet(firstKey))
				token := firstKey.Sign(nil)
				c.want(token, nil)
				write(t, c.file, jwttest.Issuers(c.keysFile)+rest)
				if err := c.Reload(); (err != nil) != (name == "rejected file") {
					t.Errorf("Reload returned %v", err)
				}
				c.want(token, sema.ErrUnauthenticated)
			})
		})
	}
}

func TestInvalidIssuerOrSubjectIsRejected(t *testing.T) {
	keysFile := filepath.Join(t.TempDir(), "keys.json")
	const url = "https://issuer.example.com/keys"
	valid := jwttest.Issuers(url) + billingByJWT
	second := func(fields string) string { return fmt.Sprintf("issuers: [{%s, audience: a, keys: %q}, ", fields, url) }
	token := firstKey.Sign(nil)
	for _, tc := range []struct{ old, new, want string }{
		{"audience: " + jwttest.Audience + ",", "", "issuers[0].audience"},
		{jwttest.Audience, `""`, "issuers[0].audience"},
		{jwttest.Audience, `"` + jwttest.URL + `"`, "not the issuer's url"},
		{`url: "` + jwttest.URL + `",`, "", "issuers[0].url"},
		{"name: platform,", "", "issuers[0].name"},
		{"issuers: [", second("name: platform, url: b"), "issuers[1].name"},
		{"issuers: [", second(`name: b, url: "` + jwttest.URL + `"`), "issuers[1].url"},
		{url, "http://issuer.example.com/keys", "the https URL"},
		{url, "https://user:password@issuer.example.com/keys", "without a login"},
		{url, "keys.json", "absolute path"},
		{"keys:", "ca-file: ca.pem, keys:", "issuers[0].ca-file"},
		{"keys:", "token-file: token, keys:", "issuers[0].token-file"},
		{`"` + url + `"`, fmt.Sprintf("%q, ca-file: %[1]q", keysFile), "because keys is a file"},
		{"issuer: platform", "issuer: other", "an issuer defined in this file"},
		{"issuer: platform,", "", "jwt[0].issuer"},
		{jwttest.Subject, "", "jwt[0].subject"},
		{"identities: [", "identities: [{name: shop, " + jwttest.Subjects + "}, ", "also listed for shop"},
		{jwttest.Subject, token, "not an access token"},
		{"keys:", "token-file: " + token + ", keys:", "not an access token"},
		{"jwt:", "tokens: [" + token + "], jwt:", "not the token itself"},
	} {
		_, err := access.Parse([]byte(strings.Replace(valid, tc.old, tc.new, 1)))
		if err == nil || !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%q instead of %q: got %v, want %q", tc.new, tc.old, err, tc.want)
		} else if strings.Contains(err.Error(), "eyJ") || strings.Contains(err.Error(), "password") {
			t.Errorf("the error shows a secret: %v", err)
		}
	}
	parse(t, valid)
}

func FuzzByJWT(tf *testing.F) {
	f := fuzz.New(tf, 5_000)
	claims := encode(`{"iss":"` + jwttest.URL + `","aud":["a"],"exp":1e99}`)
	f.Add(encode(`{"alg":"ES256","kid":"first"}`) + "." + claims + ".AAAA")
	f.Add(encode(`{"alg":"RS256","jwk":{"kty":"RSA"},"crit":["b64"]}`) + "." + claims + ".")
	policy := parse(tf, jwttest.Issuers("https://issuer.example.com/keys")+billingByJWT)
	f.Fuzz(func(t *testing.T, text string) {
		if _, _, err := policy.ByJWT(text); !errors.Is(err, sema.ErrUnauthenticated) {
			t.Errorf("got %v without any key", err)
		}
	})
}
