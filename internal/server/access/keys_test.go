package access_test

import (
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/lib/text/textfile"
	"github.com/semanode/sema/internal/server/access"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/testutil/fuzz"
	"github.com/semanode/sema/internal/testutil/jwttest"
	"github.com/semanode/sema/internal/wire/identity"
)

func (c *trusting) logged(message string) int {
	return strings.Count(strings.Join(c.log.take(), "\n"), message)
}

func TestUnknownKeyCausesAFetch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := trust(t, jwttest.KeySet(firstKey))
		write(t, c.keysFile, jwttest.KeySet(firstKey, secondKey))
		pass(10 * time.Second)
		c.want(secondKey.Sign(nil), identity.ErrUnknownKey)
		synctest.Wait()
		c.want(secondKey.Sign(nil), nil)
	})
}

func TestExpiredJWTCausesNoFetch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := trust(t, jwttest.KeySet(firstKey))
		c.log.take()
		write(t, c.keysFile, jwttest.KeySet(firstKey)+" ") // so that a fetch is logged
		c.want(secondKey.AcceptedFor(0), sema.ErrUnauthenticated)
		pass(10 * time.Second)
		if c.logged("loaded the keys") > 0 {
			t.Error("the keys were fetched")
		}
	})
}

func TestKeysMayShareAnID(t *testing.T) {
	testutil.Slow(t)
	withRSA := func(algorithm jose.SignatureAlgorithm) jwttest.Key {
		return jwttest.Key{ID: "first", Algorithm: algorithm, Private: rsaKey()}
	}
	published := []jwttest.Key{withRSA(jose.RS256), withRSA(jose.PS256), firstKey, jwttest.NewKey("first")}
	var set jose.JSONWebKeySet
	for _, key := range published {
		public := key.Public()
		public.Algorithm = string(key.Algorithm)
		set.Keys = append(set.Keys, public)
	}
	text, err := json.Marshal(set)
	testutil.Must(t, err)
	synctest.Test(t, func(t *testing.T) {
		c := trust(t, string(text))
		for _, key := range published {
			c.want(key.Sign(nil), nil)
		}
		c.want(withRSA(jose.RS512).Sign(nil), sema.ErrUnauthenticated)
		c.want(jwttest.NewKey("first").Sign(nil), sema.ErrUnauthenticated)
	})
}

func TestCertificateOfAKeyIsIgnored(t *testing.T) {
	for _, member := range []string{`"x5c":["AAAA"]`, `"x5t":"AAAA"`, `"x5t#S256":"?"`, `"x5u":":"`} {
		synctest.Test(t, func(t *testing.T) {
			c := trust(t, strings.Replace(jwttest.KeySet(firstKey), `"kid"`, member+`,"kid"`, 1))
			if err := c.check(firstKey.Sign(nil)); err != nil {
				t.Errorf("with %s: %v", member, err)
			}
		})
	}
}

// The name and the content of the file are a stored format: the keys must survive an upgrade during an outage.
func TestSavedKeysBelongToTheirAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := trust(t, "")
		c.Close()
		sum := sha256.Sum256([]byte(jwttest.URL + "\n" + c.keysFile))
		testutil.Must(t, os.Mkdir(c.savedKeys, 0o700))
		write(t, filepath.Join(c.savedKeys, fmt.Sprintf("%x.json", sum[:16])), jwttest.KeySet(firstKey))
		c.start()
		c.want(firstKey.Sign(nil), nil)

		write(t, c.file, jwttest.Issuers(c.keysFile+".moved")+billingByJWT)
		testutil.Must(t, c.Reload())
		c.want(firstKey.Sign(nil), identity.ErrUnknownKey)
	})
}

func TestUnknownKeysCauseOneFetchPerSecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := trust(t, jwttest.KeySet(firstKey))
		c.log.take()
		token := secondKey.Sign(nil)
		for i := range 50 {
			write(t, c.keysFile, jwttest.KeySet(firstKey)+strings.Repeat(" ", i+1)) // so that each fetch is logged
			c.want(token, identity.ErrUnknownKey)
			pass(100 * time.Millisecond)
		}
		if fetches := c.logged("loaded the keys"); fetches != 5 {
			t.Errorf("got %d fetches in 5 s", fetches)
		}
	})
}

func TestWithdrawnKeyEndsWithinAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := trust(t, jwttest.KeySet(firstKey))
		changes := 0
		c.OnChange(func() { changes++ })
		token := firstKey.Sign(nil)
		pass(time.Minute)
		c.want(token, nil)
		write(t, c.keysFile, jwttest.KeySet(secondKey))
		pass(time.Minute)
		c.want(token, identity.ErrUnknownKey)
		if changes != 1 {
			t.Errorf("got %d notifications, want one for the only change", changes)
		}
	})
}

func TestKeysOutlastAnOutageAndARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := trust(t, jwttest.KeySet(firstKey))
		write(t, c.keysFile, jwttest.KeySet(secondKey))
		pass(time.Minute)
		write(t, c.keysFile, "<html>")
		pass(6 * time.Hour)
		c.want(secondKey.Sign(nil), nil)
		if stale, warnings := c.StaleIssuers(), c.logged("cannot update the keys"); stale != 1 || warnings != 1 {
			t.Errorf("got %d stale issuers and %d warnings, want one of each", stale, warnings)
		}

		c.Close()
		c.start()
		c.want(secondKey.Sign(nil), nil)
		c.want(firstKey.Sign(nil), identity.ErrUnknownKey)

		write(t, c.keysFile, jwttest.KeySet(secondKey))
		pass(time.Minute)
		if c.StaleIssuers() != 0 {
			t.Error("the keys are still stale after the outage")
		}
	})
}

func TestFailedSaveIsReportedAndRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := trust(t, jwttest.KeySet(firstKey))
		testutil.Must(t, os.RemoveAll(c.savedKeys))
		write(t, c.savedKeys, "not a directory")
		write(t, c.keysFile, jwttest.KeySet(secondKey))
		pass(time.Minute)
		c.want(secondKey.Sign(nil), nil)
		if c.StaleIssuers() != 1 {
			t.Error("the failure is not reported")
		}
		testutil.Must(t, os.Remove(c.savedKeys))
		pass(time.Minute)
		testutil.Must(t, os.Remove(c.keysFile))
		c.Close()
		c.start()
		c.want(secondKey.Sign(nil), nil)
	})
}

func TestReloadKeepsKeysAndStopsFetchingForDeletedIssuer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := trust(t, jwttest.KeySet(firstKey))
		testutil.Must(t, errors.Join(os.Remove(c.keysFile), os.RemoveAll(c.savedKeys)))
		write(t, c.file, jwttest.Issuers(c.keysFile)+billingByJWT+"required: true\n")
		testutil.Must(t, c.Reload())
		c.want(firstKey.Sign(nil), nil)

		write(t, c.file, rulesFor("a/"))
		testutil.Must(t, c.Reload())
		pass(2 * time.Minute)
		if c.logged("cannot update the keys") > 0 {
			t.Error("the keys of a deleted issuer were fetched")
		}
	})
}

func TestOpenFetchesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := trust(t, jwttest.KeySet(firstKey))
		c.Close()
		c.Control, c.log = open(t, c.file, time.Hour)
		c.want(firstKey.Sign(nil), identity.ErrUnknownKey)
		pass(2 * time.Minute)
		c.want(firstKey.Sign(nil), identity.ErrUnknownKey)
	})
}

func TestUnusableKeysAreSkipped(t *testing.T) {
	weak, err := rsa.GenerateKey(rand.Reader, 1024)
	testutil.Must(t, err)
	public := firstKey.Public().Key
	set, err := json.Marshal(map[string]any{"keys": []any{
		map[string]any{"kty": "future", "kid": "unknown type"},
		"not an object",
		nil,
		jose.JSONWebKey{KeyID: "weak", Key: &weak.PublicKey},
		jose.JSONWebKey{KeyID: "symmetric", Key: []byte("secret")},
		jose.JSONWebKey{KeyID: "private", Key: firstKey.Private},
		jose.JSONWebKey{KeyID: "encryption", Key: public, Use: "enc"},
		jose.JSONWebKey{Key: public},
		jose.JSONWebKey{KeyID: "plain", Key: public},
		jose.JSONWebKey{KeyID: "spiffe", Key: public, Use: "jwt-svid"},
	}})
	testutil.Must(t, err)
	if ids, err := access.KeyIDs("\uFEFF" + string(set) + "\r\n"); err != nil || !slices.Equal(ids, []string{"plain", "spiffe"}) {
		t.Errorf("got the keys %q, %v", ids, err)
	}
	for text, want := range map[string]string{`{"keys": []}`: "no usable key", `{"jwks_uri": "x"}`: "jwks_uri", "": "not a JSON Web Key Set"} {
		if _, err := access.KeyIDs(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}

func FuzzKeySet(tf *testing.F) {
	f := fuzz.New(tf, 5_000)
	f.Add(`{"keys":[{"kty":"RSA","kid":"a","n":"AQAB","e":"AQAB"},{"kty":"EC","kid":"b","crv":"P-256","x":"AA","y":"AA"}]}`)
	f.Fuzz(func(t *testing.T, text string) {
		if ids, err := access.KeyIDs(text); (err == nil) != (len(ids) > 0) {
			t.Errorf("got %q, %v", ids, err)
		}
	})
}

// serveKeys starts an issuer, and returns its URL and a file with its CA.
func serveKeys(t *testing.T, handler http.HandlerFunc) (url, caFile string) {
	server := httptest.NewTLSServer(handler)
	t.Cleanup(server.Close)
	caFile = filepath.Join(t.TempDir(), "ca.pem")
	write(t, caFile, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})))
	return server.URL, caFile
}

func TestDownloadRereadsItsFilesAndSendsOnlyTokens(t *testing.T) {
	testutil.Slow(t)
	var requests atomic.Int32
	url, caFile := serveKeys(t, func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		fmt.Fprint(w, r.Header.Get("Authorization"))
	})
	tokenFile := filepath.Join(t.TempDir(), "token")
	for _, token := range []string{firstKey.Sign(nil), firstKey.Sign(nil)} {
		write(t, tokenFile, "\uFEFF"+token+"\r\n")
		if got, err := access.DownloadKeys(t.Context(), url, caFile, tokenFile); err != nil || string(got) != "Bearer "+token {
			t.Errorf("the issuer got %q, %v", got, err)
		}
	}
	wantError := func(caFile, tokenFile, want string) {
		t.Helper()
		if _, err := access.DownloadKeys(t.Context(), url, caFile, tokenFile); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	write(t, tokenFile, "another-secret")
	wantError(caFile, tokenFile, "token file")
	wantError(caFile, t.TempDir(), "not a regular file")
	wantError("", "", "certificate")
	write(t, caFile, "")
	wantError(caFile, "", "no PEM certificate")
	if requests.Load() != 2 {
		t.Errorf("the issuer got %d requests, want only the valid two", requests.Load())
	}
}

func TestDownloadRejectsRedirectsAndLargeResponses(t *testing.T) {
	url, caFile := serveKeys(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/moved" {
			http.Redirect(w, r, "/large", http.StatusFound)
			return
		}
		fmt.Fprint(w, strings.Repeat(" ", 1<<20+1))
	})
	if _, err := access.DownloadKeys(t.Context(), url+"/moved", caFile, ""); err == nil || !strings.Contains(err.Error(), "status 302") {
		t.Errorf("a redirect: got %v", err)
	}
	if _, err := access.DownloadKeys(t.Context(), url+"/large", caFile, ""); !errors.Is(err, textfile.ErrTooLarge) {
		t.Errorf("a large response: got %v", err)
	}
}

func TestNoRequestWaitsForAHangingIssuer(t *testing.T) {
	testutil.Slow(t)
	var fetches atomic.Int32
	hanging := make(chan context.Context, 100)
	url, caFile := serveKeys(t, func(w http.ResponseWriter, r *http.Request) {
		if fetches.Add(1) == 1 {
			fmt.Fprint(w, jwttest.KeySet(firstKey))
			return
		}
		hanging <- r.Context()
		<-r.Context().Done()
	})
	c := &trusting{t: t, file: filepath.Join(t.TempDir(), "access.yaml")}
	write(t, c.file, strings.Replace(jwttest.Issuers(url), "keys:", fmt.Sprintf("ca-file: %q, keys:", caFile), 1)+billingByJWT)
	c.Control, c.log = open(t, c.file, time.Hour)
	c.FetchKeys("")
	testutil.Eventually(t, "the keys are loaded", func() error { return c.check(firstKey.Sign(nil)) })

	c.want(secondKey.Sign(nil), identity.ErrUnknownKey)
	fetch := testutil.Receive(t, "a fetch", hanging)
	c.want(secondKey.Sign(nil), identity.ErrUnknownKey)
	c.want(firstKey.Sign(nil), nil)
	if fetch.Err() != nil {
		t.Error("the requests returned only after the fetch had ended")
	}
	testutil.Until(t, "the fetch times out", func() bool { return c.StaleIssuers() == 1 })
}
