package httpproxy

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/semanode/sema/internal/lib/wakeup"
)

const (
	healthInterval = 500 * time.Millisecond
	healthTimeout  = time.Second
)

// Backend is a node behind a [Balancer].
type Backend struct {
	Addr      string
	HealthURL string
}

// Balancer is a proxy that forwards each request to the next healthy backend. When a backend fails its health check, the
// requests and streams that it already has stay open. Its methods are safe for concurrent use.
type Balancer struct {
	proxy      *Proxy
	stopChecks context.CancelFunc
	checks     sync.WaitGroup

	mu       sync.Mutex
	rotation []Backend // the first healthy one gets the next request
	healthy  map[Backend]bool
}

// ListenAndBalance starts a balancer at addr. The caller must call Close, unless there is an error.
func ListenAndBalance(addr string, backends []Backend) (*Balancer, error) {
	b := &Balancer{rotation: slices.Clone(backends), healthy: map[Backend]bool{}}
	var err error
	if b.proxy, err = listen(addr, b.advance); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	b.stopChecks = cancel
	for _, backend := range backends {
		b.checks.Go(func() { b.monitor(ctx, backend) })
	}
	return b, nil
}

// Addr returns the address on which the balancer listens.
func (b *Balancer) Addr() string { return b.proxy.Addr() }

// Close stops the health checks and closes all connections.
func (b *Balancer) Close() {
	b.stopChecks()
	b.checks.Wait()
	b.proxy.Close()
}

// Rotate sends new requests to some of the backends in turn, starting with the first. There must be at least one.
func (b *Balancer) Rotate(backends []Backend) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.rotation = slices.Clone(backends)
}

// advance returns the address for one request. If no backend is healthy, it uses all of them, because a busy machine can
// fail every check.
func (b *Balancer) advance() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	i := slices.IndexFunc(b.rotation, func(backend Backend) bool { return b.healthy[backend] })
	if i < 0 {
		i = 0
	}
	selected := b.rotation[i]
	b.rotation = slices.Concat(b.rotation[i+1:], b.rotation[:i+1])
	return selected.Addr
}

func (b *Balancer) monitor(ctx context.Context, backend Backend) {
	for wakeup.Sleep(ctx, healthInterval) {
		healthy := b.check(ctx, backend)
		b.mu.Lock()
		b.healthy[backend] = healthy
		b.mu.Unlock()
	}
}

func (b *Balancer) check(ctx context.Context, backend Backend) (healthy bool) {
	ctx, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, backend.HealthURL, nil)
	if err != nil {
		return false
	}
	resp, err := b.proxy.roundTrip(req)
	if err != nil {
		return false
	}
	_, err = readBody(resp)
	return err == nil && resp.StatusCode == http.StatusOK
}
