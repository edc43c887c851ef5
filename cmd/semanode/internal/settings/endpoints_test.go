package settings

import (
	"testing"

	"github.com/spf13/pflag"

	"github.com/semanode/sema/internal/lib/network/hostport"
	"github.com/semanode/sema/internal/testutil/endpointcases"
)

// The client parses the normalized flag again, and rejects an invalid endpoint that normalize has left unchanged.
func TestEndpointsFlagMatchesSharedCases(t *testing.T) {
	flag := &pflag.Flag{Name: "endpoints", Usage: "`HOST:PORT,...`"}
	for _, want := range endpointcases.Read(t, "../../../../tests/conformance/endpoints.json") {
		s := Sources{addressErrs: map[string]error{}}
		got := endpointcases.Case{Text: want.Text}
		value, err := s.normalize(flag, want.Text)
		if err == nil {
			got.Addr, err = hostport.Endpoint(value)
		}
		got.TLS = err == nil && hostport.Secure(value)
		if got != want {
			t.Errorf("got %+v (error %v), want %+v", got, err, want)
		}
	}
}
