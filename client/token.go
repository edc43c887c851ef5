package client

import (
	"log/slog"

	"github.com/semanode/sema/internal/wire/identity"
)

// TokenFile returns a [Config.TokenSource] that reads the access token from a file, ignoring
// surrounding white space. It caches the token for one second, so the file can be replaced at any
// time. While the file is missing or invalid, the last valid token stays in use, and
// [log/slog.Default] gets one warning. A relative path is resolved once, when TokenFile is called,
// so the program may then change its working directory.
func TokenFile(path string) func() (string, error) {
	warn := func(err error) { slog.Warn("sema: keeping the previous access token", "error", err) }
	return identity.NewTokenFile(path, warn).Token
}

// tokenSource returns the source of the access token, or nil if there is none.
func (c Config) tokenSource() func() (string, error) {
	if c.Token != "" {
		return func() (string, error) { return c.Token, nil }
	}
	return c.TokenSource
}
