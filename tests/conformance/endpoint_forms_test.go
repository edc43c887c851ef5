//go:build linux

package conformance

import (
	"crypto/tls"
	"net"
	"testing"
)

// endpointForm is an endpoint, with the server that it must reach.
type endpointForm struct {
	name     string
	endpoint string
	port     string
	issuer   *certificate // of the server's certificate, or nil for plaintext
	rejected bool
}

// Without TLS settings, every client derives the same port and protocol from an endpoint.
func TestEndpointForms(t *testing.T) {
	ns := requireNamespace(t)
	unknownCA := caTemplate("unknown").sign(nil, nil)
	forms := []endpointForm{
		{name: "Host", endpoint: internalHost, port: "7362"},
		{name: "HostWithPort", endpoint: internalHost + ":8000", port: "8000"},
		{name: "HTTP", endpoint: "http://" + internalHost, port: "80"},
		{name: "HTTPWithPort", endpoint: "http://" + internalHost + ":8080", port: "8080"},
		{name: "HTTPS", endpoint: "https://" + internalHost, port: "443", issuer: ns.systemCA},
		{name: "HTTPSWithPort", endpoint: "https://" + internalHost + ":8443", port: "8443", issuer: ns.systemCA},
		{name: "HTTPSWithUnknownCA", endpoint: "https://" + internalHost, port: "443", issuer: unknownCA, rejected: true},
	}
	for _, form := range forms {
		for _, d := range ns.drivers {
			t.Run(form.name+"/"+d.Name, func(t *testing.T) { scenario{run: form.connect}.test(t, ns.semanode, d) })
		}
	}
}

func (f endpointForm) connect(s *scene) {
	front := s.serveFront(f.listen(s), f.endpoint)
	defer front.close()

	c := s.open(s.driver, []string{f.endpoint})
	if !f.rejected {
		c.acquire(job, options{}).release()
		return
	}
	if accepted, _ := s.triesCertificate(c, front); accepted {
		s.failf("the client accepted the certificate")
	}
}

func (f endpointForm) listen(s *scene) net.Listener {
	listener, err := net.Listen("tcp", net.JoinHostPort(proxyIP, f.port))
	s.must(err)
	if f.issuer == nil {
		return listener
	}
	cert := nodeTemplate().sign(f.issuer, forHosts(internalHost))
	return tls.NewListener(listener, &tls.Config{
		Certificates: []tls.Certificate{{Certificate: [][]byte{cert.Raw}, PrivateKey: cert.key}},
		NextProtos:   []string{"h2", "http/1.1"},
	})
}
