package caller

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/resolver"

	"github.com/semanode/sema/internal/client/retry"
	"github.com/semanode/sema/internal/lib/failpoint"
)

const (
	// lookupInterval is the minimum time between two lookups.
	lookupInterval = time.Second
	// maxLookupTime limits a lookup that continues after [retry.LookupTimeout].
	maxLookupTime = 30 * time.Second
	// maxAddresses limits how many addresses of one name are used.
	maxAddresses = 16
)

// nameResolver resolves host names in endpoints, which may each stand for several nodes. A nil
// nameResolver is valid and does nothing.
type nameResolver struct {
	lookup     func(ctx context.Context, host string) ([]string, error)
	onResolved func([]address)
	life       context.Context
	end        context.CancelFunc
	wg         sync.WaitGroup

	// Guarded by nodes.mu.
	began time.Time // start of the last lookup; zero if there was none
	busy  bool

	// Only resolve uses these. Both are by endpoint.
	known   map[string][]netip.Addr      // the last addresses
	pending map[string]chan []netip.Addr // lookups whose results resolve has not received yet
}

// address is one of the addresses that an endpoint resolves to.
type address struct{ endpoint, addr string }

// newResolver returns a resolver that calls onResolved with the addresses to use in addition to the
// names. It returns nil if all endpoints are IP addresses.
func newResolver(cfg Config, onResolved func([]address)) *nameResolver {
	n := &nameResolver{lookup: cfg.LookupHost, onResolved: onResolved,
		known: map[string][]netip.Addr{}, pending: map[string]chan []netip.Addr{}}
	for _, endpoint := range cfg.Addresses {
		host, _, _ := net.SplitHostPort(endpoint) // already validated
		if _, err := netip.ParseAddr(host); err != nil {
			n.known[endpoint] = nil
		}
	}
	if n.lookup == nil || len(n.known) == 0 {
		return nil
	}
	n.life, n.end = context.WithCancel(context.Background())
	return n
}

// refresh starts a background lookup on first use, and again when known nodes fail. nodes.mu must be
// held.
func (n *nameResolver) refresh(failed bool) {
	if n == nil || n.busy {
		return
	}
	if !n.began.IsZero() && (!failed || time.Since(n.began) < lookupInterval) {
		return
	}
	n.began = time.Now()
	n.busy = true
	n.wg.Go(n.resolve)
}

// resolve looks up all names concurrently. A name that cannot be resolved in time keeps its last known
// addresses.
func (n *nameResolver) resolve() {
	for endpoint := range n.known {
		if n.pending[endpoint] == nil {
			n.pending[endpoint] = n.startLookup(endpoint)
		}
	}
	ctx, cancel := context.WithTimeout(n.life, retry.LookupTimeout)
	defer cancel()
	var all []address
	for endpoint, known := range n.known {
		answer := n.awaitLookup(ctx, endpoint)
		if len(answer) > 0 {
			known = answer
			n.known[endpoint] = answer
		}
		singleHost := len(answer) > 0 && !multipleHosts(answer)
		if singleHost || failpoint.On(failpoint.OneAddress) {
			continue // connecting to the name is enough
		}
		_, port, _ := net.SplitHostPort(endpoint)
		for _, addr := range known {
			all = append(all, address{endpoint, net.JoinHostPort(addr.String(), port)})
		}
	}
	n.onResolved(all)
}

// startLookup resolves an endpoint's name in the background. The channel receives its addresses, or none on failure.
func (n *nameResolver) startLookup(endpoint string) chan []netip.Addr {
	result := make(chan []netip.Addr, 1)
	n.wg.Go(func() {
		ctx, cancel := context.WithTimeout(n.life, maxLookupTime)
		defer cancel()
		host, _, _ := net.SplitHostPort(endpoint)
		texts, err := n.lookup(ctx, host)
		if err != nil {
			texts = nil
		}
		result <- parseAddrs(texts)
	})
	return result
}

// awaitLookup returns the result of an endpoint's pending lookup. If ctx is done first, it returns nil and leaves the
// result to the next call. Canceling the lookup would keep the old addresses for as long as DNS is slow.
func (n *nameResolver) awaitLookup(ctx context.Context, endpoint string) (addrs []netip.Addr) {
	result := n.pending[endpoint]
	select {
	case addrs = <-result:
	case <-ctx.Done():
		if len(result) == 0 {
			return nil
		}
		addrs = <-result // another name has used up the time
	}
	delete(n.pending, endpoint)
	return addrs
}

// parseAddrs returns the valid addresses in texts, sorted and without duplicates.
func parseAddrs(texts []string) (addrs []netip.Addr) {
	for _, text := range texts {
		if addr, err := netip.ParseAddr(text); err == nil {
			addrs = append(addrs, addr.Unmap())
		}
	}
	slices.SortFunc(addrs, netip.Addr.Compare)
	addrs = slices.Compact(addrs)
	return addrs[:min(len(addrs), maxAddresses)]
}

// multipleHosts reports whether the addresses appear to belong to more than one machine. A single
// machine may have both an IPv4 and an IPv6 address.
func multipleHosts(addrs []netip.Addr) bool {
	ipv4 := 0
	for _, addr := range addrs {
		if addr.Is4() {
			ipv4++
		}
	}
	return ipv4 > 1 || len(addrs)-ipv4 > 1
}

// close cancels the current lookups and waits for them to return.
func (n *nameResolver) close() {
	if n != nil {
		n.end()
		n.wg.Wait()
	}
}

// resolved replaces the endpoints that came from name lookups. It keeps an outdated address for as long
// as that is in use.
func (ns *nodes) resolved(all []address) {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	ns.resolver.busy = false
	if ns.closed {
		return
	}
	before := ns.endpoints[ns.configured:]
	endpoints := slices.Clone(ns.endpoints[:ns.configured])
	for _, a := range all {
		if slices.ContainsFunc(endpoints, func(n *node) bool { return n.addr == a.addr }) {
			continue
		}
		if i := slices.IndexFunc(before, func(n *node) bool { return n.addr == a.addr }); i >= 0 {
			endpoints = append(endpoints, before[i])
		} else if n, err := ns.newNode(a.endpoint, a.addr); err == nil {
			endpoints = append(endpoints, n)
		}
	}
	for _, n := range before {
		switch {
		case slices.Contains(endpoints, n):
		case n == ns.preferred, n == ns.leader:
			endpoints = append(endpoints, n)
		default:
			ns.closeLater(n)
		}
	}
	ns.endpoints = endpoints
	ns.nextEndpoint = ns.nextEndpoint % len(endpoints)
}

// addressOf is a [resolver.Builder] that resolves every name to one fixed address, so that gRPC still
// verifies certificates against the name.
type addressOf string

func (addressOf) Scheme() string { return "address" }

// OverrideAuthority implements [resolver.AuthorityOverrider]. It removes the zone of an IPv6 address,
// which is local to this machine and never appears in a certificate.
func (addressOf) OverrideAuthority(target resolver.Target) string {
	host, port, err := net.SplitHostPort(target.Endpoint())
	if err != nil {
		return target.Endpoint()
	}
	host, _, _ = strings.Cut(host, "%")
	return net.JoinHostPort(host, port)
}

func (a addressOf) Build(_ resolver.Target, conn resolver.ClientConn, _ resolver.BuildOptions) (resolver.Resolver, error) {
	return a, conn.UpdateState(resolver.State{Addresses: []resolver.Address{{Addr: string(a)}}})
}

func (addressOf) ResolveNow(resolver.ResolveNowOptions) {}

func (addressOf) Close() {}
