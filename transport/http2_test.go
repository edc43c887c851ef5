package transport_test

import (
	"crypto/tls"
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/semanode/sema/transport"
)

func TestHTTPRequestOverHTTP2NamesTheCause(t *testing.T) {
	for _, withTLS := range []bool{false, true} {
		virtual(t, func(t *testing.T) {
			g := serveSecured(t, withTLS, func(c *transport.ServerConfig) {
				c.MaxConns = 10
				c.HTTP = gatewayService
			})
			var config *tls.Config
			if withTLS {
				config = &tls.Config{RootCAs: g.ca.Pool()}
			}
			web := newHTTPClient(t, g.addr, config)
			protocols := new(http.Protocols)
			protocols.SetHTTP2(true)
			protocols.SetUnencryptedHTTP2(true)
			web.http.Transport.(*http.Transport).Protocols = protocols
			for _, body := range []string{"", "{}", strings.Repeat(" ", 16<<10)} {
				resp, err := web.http.Post(web.base+"/v1/acquire", "application/json", strings.NewReader(body))
				if err != nil {
					t.Fatal(err)
				}
				var got struct {
					Error struct{ Code, Message string }
				}
				err = json.NewDecoder(resp.Body).Decode(&got)
				resp.Body.Close()
				if err != nil || resp.StatusCode != http.StatusUnsupportedMediaType || resp.Header.Get("Content-Type") != "application/json" ||
					got.Error.Code != "HTTP1_REQUIRED" || !strings.Contains(got.Error.Message, "HTTP/1.1") {
					t.Errorf("TLS %t, %d bytes: got %s %v %+v, %v", withTLS, len(body), resp.Status, resp.Header, got, err)
				}
			}
		})
	}
}
