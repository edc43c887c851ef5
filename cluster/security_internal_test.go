package cluster

import (
	"crypto/tls"
	"testing"
)

// GetConfigForClient may panic without a connection, which must not crash a metrics scrape.
func TestProbeTLSConfigSurvivesCallbackPanic(t *testing.T) {
	t.Parallel()
	want := &tls.Config{}
	for name, tc := range map[string]struct {
		callback func(*tls.ClientHelloInfo) (*tls.Config, error)
		want     *tls.Config
	}{
		"panics":   {func(h *tls.ClientHelloInfo) (*tls.Config, error) { return nil, h.Conn.Close() }, nil},
		"succeeds": {func(*tls.ClientHelloInfo) (*tls.Config, error) { return want, nil }, want},
	} {
		if got := probeTLSConfig(&tls.Config{GetConfigForClient: tc.callback}); got != tc.want {
			t.Errorf("%s: got %p, want %p", name, got, tc.want)
		}
	}
}
