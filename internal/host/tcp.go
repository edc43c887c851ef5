package host

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"sync"
	"time"
)

const (
	// cachedLookupTimeout limits a DNS lookup for a name whose previous addresses are cached.
	cachedLookupTimeout = 500 * time.Millisecond
	// dialStagger is how long to wait for one address before also trying the next.
	dialStagger = 250 * time.Millisecond
	// maxNames limits the number of cached names. Clusters have far fewer members.
	maxNames = 1000
)

// tcp is the operating system's network. It tries all addresses of a name. If a lookup fails, it uses
// the last known addresses, so that nodes can reconnect during a DNS outage.
type tcp struct {
	lookup func(ctx context.Context, host string) ([]string, error)
	dial   func(ctx context.Context, network, addr string) (net.Conn, error)

	mu    sync.Mutex
	known map[string][]string // last successful lookup of each name
}

func newTCP() *tcp {
	return &tcp{lookup: net.DefaultResolver.LookupHost, dial: new(net.Dialer).DialContext, known: map[string][]string{}}
}

func (t *tcp) Listen(ctx context.Context, addr string) (net.Listener, error) {
	var lc net.ListenConfig
	return lc.Listen(ctx, "tcp", addr)
}

func (t *tcp) Dial(ctx context.Context, addr string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return t.dial(ctx, "tcp", addr) // fails with an error about the address
	}
	if _, err := netip.ParseAddr(host); err == nil || host == "" {
		return t.dial(ctx, "tcp", addr)
	}
	hosts, err := t.resolve(ctx, host)
	if err != nil {
		return nil, err
	}
	return t.dialFirst(ctx, hosts, port)
}

func (t *tcp) resolve(ctx context.Context, name string) ([]string, error) {
	t.mu.Lock()
	known := t.known[name]
	t.mu.Unlock()
	if known != nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, cachedLookupTimeout)
		defer cancel()
	}
	found, err := t.lookup(ctx, name)
	if err != nil || len(found) == 0 {
		if known != nil {
			return known, nil
		}
		return nil, errors.Join(err, ctx.Err())
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.known) >= maxNames {
		clear(t.known)
	}
	t.known[name] = found
	return found, nil
}

// dialFirst returns the first connection that succeeds. It dials the addresses in order, dialStagger
// apart.
func (t *tcp) dialFirst(ctx context.Context, hosts []string, port string) (net.Conn, error) {
	type result struct {
		conn net.Conn
		err  error
	}
	results := make(chan result, len(hosts))
	ctx, cancel := context.WithCancel(ctx)
	var dials sync.WaitGroup
	defer func() {
		cancel()
		dials.Wait()
		close(results)
		for late := range results {
			if late.conn != nil {
				_ = late.conn.Close() // another address won
			}
		}
	}()
	next := time.NewTimer(0)
	defer next.Stop()
	var errs []error
	for left := hosts; ; {
		select {
		case <-next.C:
			if len(left) == 0 {
				continue
			}
			addr := net.JoinHostPort(left[0], port)
			left = left[1:]
			dials.Go(func() {
				conn, err := t.dial(ctx, "tcp", addr)
				results <- result{conn, err}
			})
			next.Reset(dialStagger)
		case r := <-results:
			if r.err == nil {
				return r.conn, nil
			}
			if errs = append(errs, r.err); len(errs) == len(hosts) {
				return nil, errors.Join(errs...)
			}
			next.Reset(0)
		}
	}
}
