package host

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// namedConn is a connection that knows its address.
type namedConn struct {
	net.Conn
	addr string
}

func (namedConn) Close() error { return nil }

// Dial tries all addresses of a name. If the name cannot be resolved, it tries those that the name
// had before.
func TestDialTriesAllAddressesOfAName(t *testing.T) {
	dead := errors.New("connection refused")
	for _, c := range []struct {
		name   string
		lookup [2]string // results of the first and the second lookup: addresses, "" for none, or "hangs"
		hangs  []string  // addresses that do not answer
		alive  []string
		want   string // address that answers the second dial
		took   time.Duration
	}{
		{name: "the first answers", lookup: [2]string{"10.0.0.1 10.0.0.2", "10.0.0.1 10.0.0.2"}, alive: []string{"10.0.0.1", "10.0.0.2"}, want: "10.0.0.1"},
		{name: "the first refuses", lookup: [2]string{"10.0.0.1 10.0.0.2", "10.0.0.1 10.0.0.2"}, alive: []string{"10.0.0.2"}, want: "10.0.0.2"},
		{name: "the first is silent", lookup: [2]string{"10.0.0.1 10.0.0.2", "10.0.0.1 10.0.0.2"}, hangs: []string{"10.0.0.1"}, alive: []string{"10.0.0.2"}, want: "10.0.0.2", took: dialStagger},
		{name: "the name no longer resolves", lookup: [2]string{"10.0.0.1", ""}, alive: []string{"10.0.0.1"}, want: "10.0.0.1"},
		{name: "the name service hangs", lookup: [2]string{"10.0.0.1", "hangs"}, alive: []string{"10.0.0.1"}, want: "10.0.0.1", took: cachedLookupWait},
		{name: "the node has moved", lookup: [2]string{"10.0.0.1", "10.0.0.2"}, alive: []string{"10.0.0.1", "10.0.0.2"}, want: "10.0.0.2"},
		{name: "no address responds", lookup: [2]string{"10.0.0.1 10.0.0.2", ""}},
		{name: "the name was never known"},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				network := newTCP()
				lookups := 0
				defer network.names.close()
				network.names.lookup = func(ctx context.Context, host string) ([]string, error) {
					found := c.lookup[min(lookups, 1)]
					lookups++
					if found == "hangs" {
						<-ctx.Done()
						return nil, ctx.Err()
					}
					if found == "" || host != "n1.example" {
						return nil, errors.New("no such host")
					}
					return strings.Fields(found), nil
				}
				network.dial = func(ctx context.Context, _, addr string) (net.Conn, error) {
					host, _, _ := net.SplitHostPort(addr)
					if slices.Contains(c.hangs, host) {
						<-ctx.Done()
						return nil, ctx.Err()
					}
					if !slices.Contains(c.alive, host) {
						return nil, dead
					}
					return namedConn{addr: host}, nil
				}
				_, _ = network.Dial(t.Context(), "n1.example:7300") // the first dial, which fills the cache
				began := time.Now()
				conn, err := network.Dial(t.Context(), "n1.example:7300")
				if took := time.Since(began); took != c.took {
					t.Errorf("it took %v, want %v", took, c.took)
				}
				if c.want == "" {
					if err == nil {
						t.Errorf("reached %v", conn)
					}
					return
				}
				if err != nil || conn.(namedConn).addr != c.want {
					t.Errorf("reached %v, %v, want %s", conn, err, c.want)
				}
			})
		})
	}
}
