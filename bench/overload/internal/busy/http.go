//go:build linux

package busy

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"sync/atomic"
	"time"
)

// httpLocker follows "Writing a safe client" in docs/clients/http.md. It sends a random idempotency key with each acquire,
// and moves to the next node after a network error, a timeout or a 5xx status.
type httpLocker struct {
	client    *http.Client
	scheme    string
	endpoints []string
	name      string
	node      atomic.Int64 // index of the current endpoint, modulo their number
	attempt   string       // idempotency key of the unfinished acquire
	token     string
}

func newHTTPLocker(endpoints []string, tlsConfig *tls.Config, name string) *httpLocker {
	scheme := "http://"
	if tlsConfig != nil {
		scheme = "https://"
	}
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: tlsConfig}, Timeout: tryTimeout}
	return &httpLocker{client: client, scheme: scheme, endpoints: endpoints, name: name}
}

// statusError is a response with a status other than 200.
type statusError struct {
	status     int
	code       string
	retryAfter time.Duration
}

func (e *statusError) Error() string {
	return fmt.Sprintf("%s (%s)", http.StatusText(e.status), e.code)
}

// status returns the HTTP status in err, or 0 if it has none.
func status(err error) int {
	if rejected, ok := errors.AsType[*statusError](err); ok {
		return rejected.status
	}
	return 0
}

// call sends one request to the current node, and decodes a successful response into result unless that is nil.
func (l *httpLocker) call(ctx context.Context, method, path string, fields map[string]string, result any) error {
	node := l.node.Load()
	err := l.send(ctx, method, l.scheme+l.endpoints[int(node)%len(l.endpoints)]+path, fields, result)
	if s := status(err); err != nil && (s == 0 || s >= 500) {
		l.node.Store(node + 1)
		l.client.CloseIdleConnections()
	}
	return err
}

func (l *httpLocker) send(ctx context.Context, method, target string, fields map[string]string, result any) (err error) {
	var body []byte
	if fields != nil {
		if body, err = json.Marshal(fields); err != nil {
			return err
		}
	}
	req, err := http.NewRequestWithContext(ctx, method, target, bytes.NewReader(body))
	if err != nil {
		return err
	}
	resp, err := l.client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if body, err = io.ReadAll(resp.Body); err != nil {
		return err
	}
	if resp.StatusCode != http.StatusOK {
		var failure struct {
			Status string
			Error  struct{ Code string }
		}
		_ = json.Unmarshal(body, &failure)                         // the code only describes the error
		seconds, _ := strconv.Atoi(resp.Header.Get("Retry-After")) // 0 if absent
		return &statusError{resp.StatusCode, failure.Status + failure.Error.Code, time.Duration(seconds) * time.Second}
	}
	if result == nil {
		return nil
	}
	return json.Unmarshal(body, result)
}

func (l *httpLocker) acquire(ctx context.Context) (time.Time, error) {
	return time.Time{}, l.acquireFor(ctx, cycleTTL)
}

func (l *httpLocker) acquireFor(ctx context.Context, ttl time.Duration) error {
	if l.attempt == "" {
		l.attempt = rand.Text()
	}
	var grant struct{ Token string }
	err := l.call(ctx, http.MethodPost, "/v1/acquire",
		map[string]string{"name": l.name, "owner": "bench", "attempt": l.attempt, "timeout": ttl.String()}, &grant)
	if err == nil || status(err)/100 == 4 { // the outcome is known
		l.attempt = ""
	}
	l.token = grant.Token
	return err
}

// withToken sends a renewal or a release.
func (l *httpLocker) withToken(ctx context.Context, path string) error {
	err := l.call(ctx, http.MethodPost, path, map[string]string{"name": l.name, "token": l.token}, nil)
	if status(err) == http.StatusConflict {
		return errNotHeld
	}
	return err
}

func (l *httpLocker) release(ctx context.Context) error { return l.withToken(ctx, "/v1/release") }

func (l *httpLocker) hold(ctx context.Context, ttl time.Duration) (context.Context, error) {
	sent := time.Now()
	if err := retry(ctx, func() error { return l.acquireFor(ctx, ttl) }); err != nil {
		return nil, err
	}
	return keepRenewing(ctx, sent, ttl, func(ctx context.Context) error { return l.withToken(ctx, "/v1/touch") }), nil
}

func (l *httpLocker) stillHeld(ctx context.Context) (bool, error) {
	var lock struct {
		Holders []struct {
			HolderToken string
			Expired     bool
		}
	}
	err := l.call(ctx, http.MethodGet, "/v1/get?name="+url.QueryEscape(l.name), nil, &lock)
	return len(lock.Holders) == 1 && lock.Holders[0].HolderToken == l.token && !lock.Holders[0].Expired, err
}

func (l *httpLocker) Close() error {
	l.client.CloseIdleConnections()
	return nil
}
