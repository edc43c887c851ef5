package client

import (
	"testing"

	"github.com/semanode/sema/internal/testutil/endpointcases"
)

func TestEndpointsMatchSharedCases(t *testing.T) {
	for _, want := range endpointcases.Read(t, "../tests/conformance/endpoints.json") {
		check := func(source string, cfg Config, err error) {
			got := endpointcases.Case{Text: want.Text}
			if err == nil {
				got.Addr = cfg.addresses()[0]
				got.TLS = cfg.hasTLSScheme()
			}
			if got != want {
				t.Errorf("%s: got %+v (error %v), want %+v", source, got, err, want)
			}
		}
		cfg := Config{Endpoints: []string{want.Text}}
		check("Config", cfg, cfg.Validate())

		if want.Text != "" { // an empty variable selects the default
			t.Setenv(envEndpoints, want.Text)
			t.Setenv(envCA, "")
			var fromEnv Config
			err := fromEnv.loadEndpoints()
			check(envEndpoints, fromEnv, err)
		}
	}
}
