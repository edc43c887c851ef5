package host

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"sync"
	"time"
)

// dialStagger is how long to wait for one address before also trying the next.
const dialStagger = 250 * time.Millisecond

// tcp is the operating system's network. It tries all addresses of a name.
type tcp struct {
	names *nameCache
	dial  func(ctx context.Context, network, addr string) (net.Conn, error)
}

func newTCP() *tcp {
	return &tcp{names: newNameCache(net.DefaultResolver.LookupHost), dial: new(net.Dialer).DialContext}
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
	hosts, err := t.names.resolve(ctx, host)
	if err != nil {
		return nil, err
	}
	conn, err := t.dialFirst(ctx, hosts, port)
	canceled := errors.Is(ctx.Err(), context.Canceled)
	if err != nil && !canceled {
		t.names.forgetIfDeleted(host)
	}
	return conn, err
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
