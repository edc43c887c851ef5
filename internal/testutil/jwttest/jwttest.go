// Package jwttest issues JWTs for tests.
package jwttest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
)

// The default claims.
const (
	URL      = "https://issuer.example.com"
	Audience = "sema.example.com"
	Subject  = "system:serviceaccount:billing:api"
)

// Leeway is how long after its expiry a node accepts a JWT.
const Leeway = time.Minute

// Claims replace the default claims of a JWT. A nil value omits the claim.
type Claims map[string]any

// Key is a signing key of an issuer. Its methods panic if it is unsuitable.
type Key struct {
	ID        string
	Algorithm jose.SignatureAlgorithm
	Private   any
}

// NewKey returns an ECDSA key.
func NewKey(id string) Key {
	return Key{id, jose.ES256, must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))}
}

// ApplicationKey signs JWTs that no node can accept, like the refresh tokens of an application.
var ApplicationKey = Key{Algorithm: jose.HS256, Private: make([]byte, 32)}

// Sign returns a new JWT, which by default expires in an hour.
func (k Key) Sign(changes Claims) string {
	claims := map[string]any{"iss": URL, "aud": []string{Audience}, "sub": Subject, "jti": rand.Text(),
		"exp": time.Now().Add(time.Hour).Unix()}
	maps.Copy(claims, changes)
	maps.DeleteFunc(claims, func(_ string, value any) bool { return value == nil })
	signer := must(jose.NewSigner(jose.SigningKey{Algorithm: k.Algorithm, Key: jose.JSONWebKey{Key: k.Private, KeyID: k.ID}}, nil))
	return must(jwt.Signed(signer).Claims(claims).Serialize())
}

// AcceptedFor returns a JWT that nodes accept for d, rounded down to a whole second of the clock.
func (k Key) AcceptedFor(d time.Duration) string {
	return k.Sign(Claims{"exp": time.Now().Add(d - Leeway).Unix()})
}

// Public returns the key as its issuer publishes it.
func (k Key) Public() jose.JSONWebKey {
	private := jose.JSONWebKey{Key: k.Private, KeyID: k.ID, Use: "sig"}
	return private.Public()
}

// KeySet returns a JSON Web Key Set.
func KeySet(keys ...Key) string {
	var set jose.JSONWebKeySet
	for _, k := range keys {
		set.Keys = append(set.Keys, k.Public())
	}
	return string(must(json.Marshal(set)))
}

// Issuers returns the section of an access file that defines the issuer "platform". keys is a path or a URL.
func Issuers(keys string) string {
	return fmt.Sprintf("issuers: [{name: platform, url: %q, audience: %s, keys: %q}]\n", URL, Audience, keys)
}

// Subjects is the part of an identity that matches the default claims.
const Subjects = `jwt: [{issuer: platform, subject: "` + Subject + `"}]`

// Replace writes a file atomically, as the kubelet does.
func Replace(path, text string) error {
	if err := os.WriteFile(path+".new", []byte(text), 0o600); err != nil {
		return err
	}
	return os.Rename(path+".new", path)
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
