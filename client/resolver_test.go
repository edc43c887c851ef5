package client_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/client/retry"
)

// nameService resolves one name.
type nameService struct {
	addrs   atomic.Pointer[[]string] // nil while the service is down
	lookups atomic.Int64
}

func (s *nameService) lookup(_ context.Context, host string) ([]string, error) {
	s.lookups.Add(1)
	if addrs := s.addrs.Load(); addrs != nil && host == "example.com" {
		return *addrs, nil
	}
	return nil, errors.New("no such host")
}

// replaceNodes acquires locks from the nodes behind one name: initially, after all nodes are replaced,
// and while both the name service and one node are down. It returns the first error.
func replaceNodes(t *testing.T) error {
	at := func(i int) string { return fmt.Sprintf("10.0.0.%d:7400", i) }
	service := new(nameService)
	service.addrs.Store(&[]string{"10.0.0.1", "10.0.0.2"})
	c := dialWith(t, client.Config{Endpoints: []string{"example.com:7400"}, LookupHost: service.lookup})
	began := time.Now()
	acquire := func(name string) error {
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		if _, err := c.Acquire(ctx, name, "me", timeout); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		return nil
	}
	first := serveAt(t, at(1), nil)
	second := serveAt(t, at(2), nil)
	if err := acquire("at first"); err != nil {
		return err
	}
	first.kill()
	second.kill()
	third := serveAt(t, at(3), nil)
	serveAt(t, at(4), nil)
	service.addrs.Store(&[]string{"10.0.0.3", "10.0.0.4"})
	if err := acquire("replaced"); err != nil {
		return err
	}
	service.addrs.Store(nil)
	third.kill()
	if err := acquire("without a name service"); err != nil {
		return err
	}
	if most := int64(time.Since(began)/time.Second) + 1; service.lookups.Load() > most {
		return fmt.Errorf("the name was looked up %d times, want at most %d", service.lookups.Load(), most)
	}
	return nil
}

func TestNodesBehindOneNameAreReplaced(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		if err := replaceNodes(t); err != nil {
			t.Error(err)
		}
	})
}

func TestSlowLookupFindsReplacedNodes(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		var replaced atomic.Bool
		lookup := func(ctx context.Context, _ string) ([]string, error) {
			if !replaced.Load() {
				return []string{"10.0.0.1", "10.0.0.2"}, nil
			}
			select {
			case <-time.After(retry.LookupTimeout + time.Second):
				return []string{"10.0.0.3", "10.0.0.4"}, nil
			case <-ctx.Done():
				return nil, ctx.Err()
			}
		}
		c := dialWith(t, client.Config{Endpoints: []string{"example.com:7400"}, LookupHost: lookup})
		old := serveAt(t, "10.0.0.1:7400", nil)
		mustAcquire(t, c, "before")

		old.kill()
		serveAt(t, "10.0.0.3:7400", nil)
		replaced.Store(true)
		if _, err := c.Acquire(withTimeout(t, time.Minute), "after", "me", timeout); err != nil {
			t.Error(err)
		}
	})
}

// All nodes share one name. Their certificate is valid for that name but not for their addresses.
func TestTLSVerifiesSharedNameAtEveryAddress(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		hosts := []string{"127.0.0.2", "127.0.0.3", "127.0.0.4"}
		const port = "7400"
		var roots *x509.CertPool
		kills := make([]func(), len(hosts))
		for i, host := range hosts {
			_, roots, kills[i] = serveTLS(t, net.JoinHostPort(host, port))
		}
		service := new(nameService)
		service.addrs.Store(&hosts)
		c := dialWith(t, client.Config{Endpoints: []string{"example.com:" + port}, LookupHost: service.lookup, TLS: &tls.Config{RootCAs: roots},
			// Like the system's dialer, use the first address of a name.
			DialOptions: []grpc.DialOption{grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
				if addr == "example.com:"+port {
					addr = net.JoinHostPort(hosts[0], port)
				}
				return dialNode(ctx, addr)
			})}})
		for i, kill := range kills {
			mustAcquire(t, c, fmt.Sprint("lock ", i))
			if i < len(kills)-1 {
				kill()
			}
		}
	})
}
