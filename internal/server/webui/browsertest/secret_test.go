package browsertest_test

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"

	"github.com/semanode/sema/internal/lib/network/loopback"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/testutil/pkitest"
)

// href returns the address of the first link that matches selector, once there is one.
func (p tab) href(selector string) string {
	p.Helper()
	link := fmt.Sprintf(`document.querySelector(%q)?.href`, selector)
	p.until(link)
	return p.value(link)
}

// value evaluates an expression whose result is a string, or a promise of one.
func (p tab) value(expression string) string {
	p.Helper()
	ctx, cancel := context.WithTimeout(p.ctx, patience)
	defer cancel()
	await := func(params *runtime.EvaluateParams) { params.AwaitPromise = new(true) }
	text, err := chromedp.Run(ctx, chromedp.Evaluate[string](expression, await))
	testutil.Must(p.T, err)
	return text
}

// startUIAt starts "semanode ui" for the first node, on the port of addr.
func (c nodes) startUIAt(semanode, addr string) (address string, stop func()) {
	c.Helper()
	_, port, err := net.SplitHostPort(addr)
	testutil.Must(c.T, err)
	return runUI(c.T, exec.Command(semanode, "ui", "--no-browser", "--endpoints", c.all[0].GRPCAddr(), "--port", port))
}

func TestLinkOpensInNewTabOverTLS(t *testing.T) {
	t.Parallel()
	ca := pkitest.New(t)
	c := configureNodes(t, 1, "")
	c.cfgs[0].TLS = ca.Config(nil)
	c.cfgs[0].TLS.ClientAuth = tls.RequireAndVerifyClientCert
	c.cfgs[0].TLS.ClientCAs = ca.Pool()
	c.startAll()
	c.hold(c.client(0), "nightly", "alice")
	args := []string{"ui", "--no-browser", "--endpoints", c.all[0].GRPCAddr()}
	pair := ca.Issue(pkitest.AsClient)
	for flag, content := range map[string][]byte{"--tls-ca": ca.PEM, "--tls-cert": pair.Cert, "--tls-key": pair.Key} {
		path := filepath.Join(t.TempDir(), "file.pem")
		pkitest.Write(t, path, content)
		args = append(args, flag, path)
	}
	address, _ := runUI(t, exec.Command(executable(t), args...))
	first := open(t, address)
	first.shows(row("nightly"), "alice")

	second := open(t, first.href("#to-history"))
	second.shows("#records", "nightly", "alice")
	first.close()
	second.reload()
	second.shows("#records", "nightly", "alice")

	third := open(t, second.href("#to-locks"))
	third.shows(row("nightly"), "alice")
}

// A tab of an earlier command has a secret that no longer works, and any site can link to a wrong one.
func TestNewTabSkipsWrongSecrets(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 1, "")
	c.hold(c.client(0), "nightly", "alice")
	semanode := executable(t)
	addr := loopback.FreeAddr()
	address, stop := c.startUIAt(semanode, addr)
	earlier := open(t, address)
	earlier.shows(row("nightly"), "alice")
	stop()

	address, _ = c.startUIAt(semanode, addr)
	open(t, "http://"+addr).shows("#notices", "Open the full URL")
	open(t, address).shows(row("nightly"), "alice")
	open(t, "http://"+addr+"/#wrong").shows(row("nightly"), "alice")
	earlier.reload()
	earlier.shows(row("nightly"), "alice")
}

// visibleToPage evaluates to what a page can read of the state that the browser keeps for its origin.
const visibleToPage = `(async () => JSON.stringify([document.documentElement.outerHTML, document.cookie, document.referrer, location.href,
	window.name, {...localStorage}, {...sessionStorage}, await indexedDB.databases(), await navigator.locks.query()]))()`

// serveEcho serves a page at addr that displays its request.
func serveEcho(t *testing.T, addr string) string {
	listener, err := net.Listen("tcp", addr)
	testutil.Must(t, err)
	echo := func(w http.ResponseWriter, r *http.Request) {
		request, _ := httputil.DumpRequest(r, false) // only reading the body can fail
		w.Header().Set("Content-Type", "text/plain")
		_, _ = w.Write(request)
	}
	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: http.HandlerFunc(echo)}}
	server.Start()
	t.Cleanup(server.Close)
	return server.URL
}

func TestSecretReachesNoOtherServer(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 1, "")
	c.hold(c.client(0), "nightly", "alice")
	addr := loopback.FreeAddr()
	address, stop := c.startUIAt(executable(t), addr)
	_, secret, _ := strings.Cut(address, "#")
	expectNoSecret := func(where, text string) {
		t.Helper()
		if strings.Contains(text, secret) {
			t.Errorf("the secret is in %s: %s", where, text)
		}
	}
	first := open(t, address)
	first.shows(row("nightly"), "alice")
	second := open(t, first.href("#to-history"))
	second.shows("#records", "nightly")
	for _, p := range []tab{first, second} {
		expectNoSecret("a link", p.value(`[location, ...document.links].map(({href}) => href).join(' ')`))
	}

	second.load(chromedp.Evaluate[chromedp.Void](fmt.Sprintf(`location.href = %q`, serveEcho(t, loopback.FreeAddr()))))
	second.shows("body", "User-Agent")
	expectNoSecret("a page on another port", second.value(visibleToPage))

	first.close()
	second.close()
	stop()
	later := open(t, serveEcho(t, addr))
	later.until(`navigator.locks.query().then(({held}) => { window.released = held.length === 0 }) && window.released`)
	expectNoSecret("a later page on the same port", later.value(visibleToPage))
}
