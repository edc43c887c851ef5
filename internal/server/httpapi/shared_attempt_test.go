package httpapi

import (
	"net/http"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
)

func TestGrantRepeatedToAnotherAddressHasWarning(t *testing.T) {
	for name, test := range map[string]struct {
		fields, from string
		warns        bool
	}{
		"another host": {``, "127.0.0.2:1", true},
		"waiting":      {`,"wait":"1m"`, "127.0.0.2:1", true},
		"another port": {``, "127.0.0.1:2", false},
		"owner":        {`,"owner":"me"`, "127.0.0.2:1", false},
		"numbered":     {`,"client":"c","lowestOpen":1`, "127.0.0.2:1", false},
	} {
		t.Run(name, func(t *testing.T) {
			var log strings.Builder
			cfg := Config{Logger: hclog.New(&hclog.LoggerOptions{Output: &log})}
			cluster := newHarness(t, cfg)
			acquire := func(from string) reply {
				h := cluster.otherNode(cfg)
				handler := h.handler
				h.handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					r.RemoteAddr = from
					handler.ServeHTTP(w, r)
				})
				return h.want(200, "POST", "/v1/acquire", `{"name":"job","timeout":"1h","attempt":"1"`+test.fields+`}`)
			}
			first := acquire("127.0.0.1:1")
			second := acquire(test.from)
			if first.str("warning") != "" || second.str("token") != first.str("token") ||
				(second.str("warning") != "") != test.warns || strings.Contains(log.String(), test.from) != test.warns {
				t.Errorf("got %s and then %s with the log %q", first.text, second.text, log.String())
			}
		})
	}
}
