package host

import (
	"context"
	"errors"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

var (
	errNoSuchHost = &net.DNSError{Err: "no such host", IsNotFound: true}
	errDNSDown    = &net.DNSError{Err: "server misbehaving", IsTemporary: true}
)

// dnsFixture is a network with one name.
type dnsFixture struct {
	t       *testing.T
	network *tcp

	mu       sync.Mutex
	addr     string // what the name resolves to, unless err is set
	err      error
	delay    time.Duration
	hostDown bool
	lookups  int
	running  int
}

// withDNS runs test in virtual time. The name initially resolves to 10.0.0.1.
func withDNS(t *testing.T, test func(t *testing.T, f *dnsFixture)) {
	synctest.Test(t, func(t *testing.T) {
		host := Host{}.WithDefaults()
		f := &dnsFixture{t: t, network: host.ownNetwork, addr: "10.0.0.1"}
		f.network.names.lookup = f.lookup
		f.network.dial = f.dial
		test(t, f)
		began := time.Now()
		host.Close()
		if f.running != 0 || time.Since(began) != 0 {
			t.Errorf("Close took %v of virtual time and left %d lookups running", time.Since(began), f.running)
		}
	})
}

func (f *dnsFixture) change(do func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	do()
}

func (f *dnsFixture) lookup(ctx context.Context, _ string) ([]string, error) {
	f.mu.Lock()
	f.lookups++
	f.running++
	addr := f.addr
	err := f.err
	response := time.After(f.delay)
	f.mu.Unlock()
	defer f.change(func() { f.running-- })
	select {
	case <-response:
	case <-ctx.Done():
		err = ctx.Err()
	}
	if err != nil {
		return nil, err
	}
	return []string{addr}, nil
}

func (f *dnsFixture) dial(_ context.Context, _, addr string) (net.Conn, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.hostDown {
		return nil, errors.New("connection refused")
	}
	host, _, _ := net.SplitHostPort(addr)
	return namedConn{addr: host}, nil
}

// expect dials the name for at most a second, and checks the address that it reaches. "" stands for a failure.
func (f *dnsFixture) expect(want string) {
	f.t.Helper()
	ctx, cancel := context.WithTimeout(f.t.Context(), time.Second)
	defer cancel()
	got := ""
	conn, err := f.network.Dial(ctx, "n1.example:7300")
	if err == nil {
		got = conn.(namedConn).addr
	}
	if got != want {
		f.t.Errorf("reached %q with the error %v, want %q", got, err, want)
	}
}

func TestSlowLookupUpdatesCache(t *testing.T) {
	for _, delay := range []time.Duration{600 * time.Millisecond, 20 * time.Second} {
		withDNS(t, func(t *testing.T, f *dnsFixture) {
			f.expect("10.0.0.1")
			f.change(func() {
				f.addr = "10.0.0.2"
				f.delay = delay
			})
			f.expect("10.0.0.1")
			time.Sleep(delay)
			f.expect("10.0.0.2")
		})
	}
}

func TestFirstLookupOutlivesItsDial(t *testing.T) {
	withDNS(t, func(t *testing.T, f *dnsFixture) {
		f.delay = 2 * time.Second
		f.expect("")
		time.Sleep(2 * time.Second)
		f.expect("10.0.0.1")
	})
}

func TestHangingLookupIsSharedAndBounded(t *testing.T) {
	withDNS(t, func(t *testing.T, f *dnsFixture) {
		f.expect("10.0.0.1")
		f.change(func() { f.delay = time.Hour })
		began := time.Now()
		var dials sync.WaitGroup
		for range 10 {
			dials.Go(func() { f.expect("10.0.0.1") })
		}
		dials.Wait()
		f.expect("10.0.0.1")
		f.change(func() {
			if took := time.Since(began); f.lookups != 2 || took != cachedLookupWait {
				t.Errorf("got %d lookups after %v of virtual time, want 2 after %v", f.lookups, took, cachedLookupWait)
			}
			f.addr = "10.0.0.2"
			f.delay = 0
		})
		time.Sleep(lookupTimeout)
		f.expect("10.0.0.2")
	})
}

func TestLastAddressIsForgottenOnlyIfNameAndHostAreGone(t *testing.T) {
	for _, c := range []struct {
		name     string
		err      error
		lasts    time.Duration
		hostDown bool
		want     string
	}{
		{"DNS and the host are down", errDNSDown, time.Hour, true, "10.0.0.1"},
		{"the name is missing, but the host is up", errNoSuchHost, time.Hour, false, "10.0.0.1"},
		{"both are missing briefly", errNoSuchHost, deletedAfter - time.Second, true, "10.0.0.1"},
		{"both are gone", errNoSuchHost, deletedAfter, true, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			withDNS(t, func(t *testing.T, f *dnsFixture) {
				f.expect("10.0.0.1")
				f.change(func() { f.err = c.err })
				f.expect("10.0.0.1")
				time.Sleep(c.lasts)
				if c.hostDown {
					f.change(func() { f.hostDown = true })
					f.expect("")
					f.change(func() { f.hostDown = false })
				}
				f.expect(c.want)

				f.change(func() { f.err = nil })
				f.expect("10.0.0.1")
			})
		})
	}
}
