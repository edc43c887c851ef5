//go:build linux

package conformance

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema/tests/conformance/internal/driver"
	"github.com/semanode/sema/tests/conformance/internal/nodes"
	"github.com/semanode/sema/tests/conformance/internal/poll"
	"github.com/semanode/sema/tests/conformance/protocol"
)

const (
	publicURL = "https://" + publicHost
	// healthCheckTime exceeds the time in which the manual's health checks notice a change.
	healthCheckTime = 5 * time.Second
)

// proxyCase is a configuration from the manual.
type proxyCase struct {
	name       string
	heading    string // above the configuration in the manual
	config     string // instead of a heading, if the manual only describes it
	start      func(s *scene, config string, site foreignSite)
	nodeTLS    bool
	serverName string // if set, the only name in the nodes' certificate
}

var proxyCases = []proxyCase{
	{name: "TraefikTCP", heading: "Forward TCP", start: startTraefik, nodeTLS: true},
	{name: "TraefikTCPWithServerName", heading: "Forward TCP", start: startTraefik, nodeTLS: true, serverName: "node.sema"},
	{name: "TraefikTLS", heading: "Terminate TLS", start: startTraefik},
	{name: "TraefikHTTP", config: traefikHTTPRouters, start: startTraefik},
	{name: "Caddy", heading: "Caddy", start: startCaddy},
}

// With the manual's configurations, one URL and a token serve all clients, and the proxy's other site keeps working.
func TestDocumentedProxies(t *testing.T) {
	ns := requireNamespace(t)
	for _, c := range proxyCases {
		t.Run(c.name, func(t *testing.T) {
			s := newScene(t, ns.semanode, driver.Config{})
			p := &proxyScene{scene: s, proxyCase: c, ns: ns, token: nodes.NewAccessToken()}
			if err := errors.Join(s.try(p.run), s.checkHistory()); err != nil {
				t.Errorf("%v\n\n%s", err, s.timeline())
			}
		})
	}
}

// proxyScene is one run of a proxyCase with all drivers.
type proxyScene struct {
	*scene
	proxyCase
	ns        namespace
	token     string
	caFile    string      // the clients' CA setting, if they need one
	clientTLS *tls.Config // for the suite's own requests to publicURL
}

func (p *proxyScene) run() {
	p.startNodes()
	config := p.proxyCase.config
	if p.heading != "" {
		config = p.documentedBlock(p.heading)
	}
	p.start(p.scene, config, p.startForeignSite())
	p.eventually(p.probeRoutes)

	p.checkTokenRequired()
	p.checkFailovers()
	p.checkNoLeaks()
	p.checkHealthChecks()
}

func (p *proxyScene) startNodes() {
	config := nodes.HostsConfig{Semanode: p.semanode, Dir: p.dir, Hosts: nodeIPs, AccessToken: p.token}
	if p.nodeTLS {
		name := cmp.Or(p.serverName, publicHost)
		ca := caTemplate("cluster").sign(nil, nil)
		keyPair := p.writeKeyPair(nodeTemplate().sign(ca, forHosts(name)))
		p.caFile = p.writePEM(ca.pem())
		p.clientTLS = verifying(ca, name)
		config.TLS = p.clientTLS
		config.Flags = []string{
			"--access-file", nodes.AccessFile,
			"--tls-cert", keyPair,
			"--tls-key", keyPair,
			"--insecure", // the peers use no TLS
		}
	} else {
		p.clientTLS = verifying(p.ns.systemCA, publicHost)
		config.Flags = strings.Fields(p.documented("`(--[^`]*--insecure-tokens[^`]*)`"))
	}
	cluster, err := nodes.StartOnHosts(p.ctx, config)
	p.must(err)
	p.onClose(cluster.Close)
	p.cluster = cluster
}

// checkTokenRequired requires status 401 for requests without a token, in a whole round of the proxy's rotation.
func (p *proxyScene) checkTokenRequired() {
	ctx, cancel := context.WithTimeout(p.ctx, poll.Patience)
	defer cancel()
	for _, newRequest := range []func(context.Context, string) *http.Request{acquireProbe, statusProbe} {
		for range nodeIPs {
			req := newRequest(ctx, publicURL)
			if _, err := fetch(req, p.clientTLS, http.StatusUnauthorized); err != nil {
				p.failf("request without a token: %v", err)
			}
		}
	}
}

// checkFailovers requires that every client keeps a lock and a queue position through a frozen leader, a killed leader and
// a rolling restart. Watches and gateways must keep working too.
func (p *proxyScene) checkFailovers() {
	revealFollowers := p.hideFollowers()
	blocker := p.rival(job).awaitAcquired()
	var holders, waiters []*acquisition
	var renewals []func()
	for _, d := range p.ns.drivers {
		c := p.connect(d)
		holder := c.acquire(d.Name, options{ttl: failoverTTL}).awaitAcquired()
		holders = append(holders, holder)
		renewals = append(renewals, holder.awaitRenewed)
		waiters = append(waiters, c.acquire(job, options{owner: d.Name}).awaitQueued())
	}
	awaitWatches := p.startWatches()
	renewAtOnce := p.startGateway()
	renewLater := p.startGateway()
	requireKept := func() {
		p.concurrently(
			func() { p.concurrently(renewals...) },
			func() { p.requireQueue(abandonedAfter, waiters...) },
			awaitWatches,
			renewAtOnce,
			func() {
				p.sleep(healthCheckTime) // by then, only the gateway's old stream leads to the failed node
				renewLater()
			},
			p.requireForeignSite,
		)
	}
	revealFollowers()

	if p.serverName == "" { // saves time: the same configuration also runs without a server name
		p.t.Log("freezing the leader")
		resume, err := p.cluster.Target().Freeze(p.ctx)
		p.must(err)
		requireKept()
		p.must(resume())
		p.must(p.cluster.AwaitReady(p.ctx))
	}

	p.t.Log("killing the leader")
	p.must(p.cluster.SelectTarget(p.ctx, nodes.Leader))
	restart := p.cluster.Target().Crash()
	requireKept()
	p.must(restart())
	p.must(p.cluster.AwaitReady(p.ctx))

	for _, n := range p.cluster.Nodes()[1:] { // the proxy may have connected a client to any node
		p.t.Logf("killing %s", n.ID)
		restart = n.Crash()
		p.must(restart())
		p.must(p.cluster.AwaitReady(p.ctx))
	}
	for _, n := range p.cluster.Nodes() {
		p.t.Logf("restarting %s", n.ID)
		p.must(n.Restart(p.ctx))
		p.must(p.cluster.AwaitReady(p.ctx))
	}
	requireKept()

	p.releaseAll(holders)
	blocker.release()
	p.releaseAll(waiters)
}

// hideFollowers makes the leader the target, and the only node to which the proxy can connect clients until reveal is called.
func (p *proxyScene) hideFollowers() (reveal func()) {
	p.must(p.cluster.SelectTarget(p.ctx, nodes.Leader))
	var restarts []func() error
	for _, n := range p.cluster.Nodes()[1:] {
		restart, err := n.Hide()
		p.must(err)
		p.must(p.cluster.AwaitReady(p.ctx))
		restarts = append(restarts, restart)
	}
	p.eventually(p.probeRoutes)
	return func() {
		for _, restart := range restarts {
			p.must(restart())
			p.must(p.cluster.AwaitReady(p.ctx))
		}
		p.sleep(healthCheckTime) // the proxy adds the followers again
	}
}

// connect starts a driver, and opens a client whose only endpoint is the proxy.
func (p *proxyScene) connect(config driver.Config) *client {
	c := &client{scene: p.scene, driver: p.startDriverWith(config), id: config.Name}
	p.must(c.driver.Send(protocol.Command{
		Op:          protocol.OpOpen,
		Client:      c.id,
		Endpoints:   []string{publicURL},
		AccessToken: p.token,
		CA:          p.caFile,
		ServerName:  p.serverName,
	}))
	return c
}

// checkHealthChecks requires that the proxy stops using two frozen nodes, and keeps using the third without a leader.
func (p *proxyScene) checkHealthChecks() {
	p.t.Log("freezing two nodes")
	for _, n := range p.cluster.Nodes()[:2] {
		_, err := n.Freeze(p.ctx)
		p.must(err)
	}
	p.must(p.cluster.Observer().AwaitNoLeader(p.ctx))
	p.sleep(healthCheckTime) // a check of readiness would remove the third node meanwhile
	p.eventually(p.probeRoutes)
	p.requireForeignSite()
}

// probeRoutes returns an error unless nodes respond to a whole round of the proxy's rotation, in both protocols.
func (p *proxyScene) probeRoutes(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, healthCheckTime)
	defer cancel()
	for _, newRequest := range []func(context.Context, string) *http.Request{httpProbe, grpcProbe} {
		for range nodeIPs {
			req := newRequest(ctx, publicURL)
			req.Header.Set("Authorization", "Bearer "+p.token)
			if _, err := fetch(req, p.clientTLS, http.StatusOK); err != nil {
				return err
			}
		}
	}
	return nil
}

func (p *proxyScene) startForeignSite() foreignSite {
	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, foreignHost) }))
	p.onClose(backend.Close)
	cert := nodeTemplate().sign(p.ns.systemCA, forHosts(foreignHost, publicHost))
	return foreignSite{backend: backend.URL, keyPair: p.writeKeyPair(cert)}
}

// requireForeignSite requires that the other site receives its requests, even those that resemble Sema's.
func (p *proxyScene) requireForeignSite() {
	const url = "https://" + foreignHost
	ctx, cancel := context.WithTimeout(p.ctx, poll.Patience)
	defer cancel()
	for _, req := range []*http.Request{httpProbe(ctx, url), grpcProbe(ctx, url)} {
		body, err := fetch(req, verifying(p.ns.systemCA, foreignHost), http.StatusOK)
		p.must(err)
		if body != foreignHost {
			p.failf("%s did not reach its site: the response is %q", req.URL, body)
		}
	}
}

func httpProbe(ctx context.Context, url string) *http.Request {
	return valueOf(http.NewRequestWithContext(ctx, http.MethodGet, url+"/v1/get?stale&name=ready", nil))
}

func statusProbe(ctx context.Context, url string) *http.Request {
	return valueOf(http.NewRequestWithContext(ctx, http.MethodGet, url+"/v1/status", nil))
}

func acquireProbe(ctx context.Context, url string) *http.Request {
	body := strings.NewReader(`{"name": "probe"}`)
	return valueOf(http.NewRequestWithContext(ctx, http.MethodPost, url+"/v1/acquire", body))
}

func grpcProbe(ctx context.Context, url string) *http.Request {
	emptyMessage := strings.NewReader("\x00\x00\x00\x00\x00")
	req := valueOf(http.NewRequestWithContext(ctx, http.MethodPost, url+"/grpc.health.v1.Health/Check", emptyMessage))
	req.Header.Set("Content-Type", "application/grpc")
	return req
}

// fetch sends a request on a new connection, and returns the body of a response with the expected status.
func fetch(req *http.Request, config *tls.Config, wantStatus int) (string, error) {
	isGRPC := req.Header.Get("Content-Type") == "application/grpc"
	transport := &http.Transport{TLSClientConfig: config.Clone(), DisableKeepAlives: true, Protocols: new(http.Protocols)}
	transport.Protocols.SetHTTP1(!isGRPC)
	transport.Protocols.SetHTTP2(true) // browsers and curl offer both versions
	resp, err := (&http.Client{Transport: transport}).Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if resp.StatusCode != wantStatus {
		return "", fmt.Errorf("%s: status %d, want %d: %s", req.URL, resp.StatusCode, wantStatus, body)
	}
	return string(body), err
}

func verifying(ca *certificate, serverName string) *tls.Config {
	roots := x509.NewCertPool()
	roots.AddCert(ca.Certificate)
	return &tls.Config{RootCAs: roots, ServerName: serverName}
}
