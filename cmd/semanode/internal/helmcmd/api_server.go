package helmcmd

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"path/filepath"
	"strings"
	"time"

	"github.com/semanode/sema/internal/lib/text/textfile"
	"github.com/semanode/sema/internal/lib/wakeup"
)

const (
	defaultAccountDir = "/var/run/secrets/kubernetes.io/serviceaccount"
	maxResponseSize   = 32 << 20
	apiRetryPeriod    = time.Second
)

// An apiServer lists pods through the Kubernetes API, with the service account of the pod in which it runs.
type apiServer struct {
	host, port string
	accountDir string // empty for the default
	selector   string
	timeout    time.Duration // of one request
}

// awaitPods lists the pods, and retries until patience has passed. A role or a network policy that was just created for
// the hook can take a moment to apply.
func (s apiServer) awaitPods(ctx context.Context, patience time.Duration) ([]pod, error) {
	if s.host == "" || s.port == "" {
		return nil, errors.New("$KUBERNETES_SERVICE_HOST or $KUBERNETES_SERVICE_PORT is not set: run this command in a pod")
	}
	account, err := readAccount(cmp.Or(s.accountDir, defaultAccountDir))
	if err != nil {
		return nil, fmt.Errorf("cannot read the pod's service account: %w", err)
	}
	deadline := time.Now().Add(patience)
	for {
		pods, err := s.listPods(ctx, account)
		if err == nil {
			return pods, nil
		}
		if !time.Now().Before(deadline) || !wakeup.Sleep(ctx, apiRetryPeriod) {
			return nil, fmt.Errorf("cannot list the release's pods: %w", err)
		}
	}
}

func (s apiServer) listPods(ctx context.Context, account account) ([]pod, error) {
	address := url.URL{
		Scheme:   "https",
		Host:     net.JoinHostPort(s.host, s.port),
		Path:     "/api/v1/namespaces/" + account.namespace + "/pods",
		RawQuery: url.Values{"labelSelector": {s.selector}}.Encode(),
	}
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address.String(), nil)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Authorization", "Bearer "+account.token)
	req.Header.Set("Accept", "application/json")
	// A bare transport sends the token neither to a proxy nor to the target of a redirect.
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: account.roots}, DisableKeepAlives: true}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return nil, fmt.Errorf("no response from the Kubernetes API at %s: %w", address.Host, err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxResponseSize))
	if err != nil {
		return nil, fmt.Errorf("incomplete response from the Kubernetes API at %s: %w", address.Host, err)
	}
	if resp.StatusCode != http.StatusOK {
		return nil, rejection(resp.Status, body)
	}
	return decodePods(body)
}

// rejection returns the error for a response other than 200, with the API server's explanation if there is one.
func rejection(status string, body []byte) error {
	var details struct{ Message string }
	if json.Unmarshal(body, &details) == nil && details.Message != "" {
		status += ": " + details.Message
	}
	return errors.New("the Kubernetes API returned " + status)
}

// An account holds the files that Kubernetes mounts for a pod's service account.
type account struct {
	namespace string
	token     string
	roots     *x509.CertPool
}

func readAccount(dir string) (account, error) {
	files := map[string]string{}
	for _, name := range []string{"namespace", "token", "ca.crt"} {
		text, err := textfile.ReadFile(filepath.Join(dir, name))
		if err != nil {
			return account{}, err
		}
		files[name] = strings.TrimSpace(string(text))
		if files[name] == "" {
			return account{}, fmt.Errorf("%s is empty", filepath.Join(dir, name))
		}
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM([]byte(files["ca.crt"])) {
		return account{}, fmt.Errorf("%s contains no certificate", filepath.Join(dir, "ca.crt"))
	}
	return account{namespace: files["namespace"], token: files["token"], roots: roots}, nil
}
