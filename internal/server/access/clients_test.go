package access_test

import (
	"encoding/binary"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/server/access"
	"github.com/semanode/sema/internal/testutil"
)

// clientsFor returns an access file in which identity a has the given limits and b may use two clients.
func clientsFor(limits string) string {
	return `
identities:
  - {name: a, tokens: ["` + hash(1) + `"], limits: {` + limits + `}}
  - {name: b, tokens: ["` + hash(2) + `"], limits: {clients: 2}}
rules: [{who: [a, b], names: [""], rights: [acquire]}]
`
}

// clientTest makes calls as different clients.
type clientTest struct {
	*access.Control
	t    *testing.T
	file string
}

func newClientTest(t *testing.T, limits string) *clientTest {
	t.Helper()
	file := filepath.Join(t.TempDir(), "access.yaml")
	write(t, file, clientsFor(limits))
	c, _ := open(t, file, time.Hour)
	return &clientTest{c, t, file}
}

func clientID(n int) (id sema.ClientID) {
	binary.BigEndian.PutUint64(id[:], uint64(n))
	return id
}

func (c *clientTest) call(who string, client int) error {
	return c.Client(c.Policy().ByName(who), clientID(client))
}

// expectAccepted checks that all of the clients are accepted.
func (c *clientTest) expectAccepted(step, who string, clients ...int) {
	c.t.Helper()
	for _, n := range clients {
		if err := c.call(who, n); err != nil {
			c.t.Errorf("%s: client %d of %s: %v", step, n, who, err)
		}
	}
}

// expectRejected checks that each client is rejected with the given limit and retry delay.
func (c *clientTest) expectRejected(step, who string, limitValue uint64, wait time.Duration, clients ...int) {
	c.t.Helper()
	for _, n := range clients {
		var limit *sema.LimitError
		if err := c.call(who, n); !errors.As(err, &limit) || *limit != (sema.LimitError{Of: "clients for identity " + who, Most: limitValue, RetryAfter: wait}) {
			c.t.Errorf("%s: client %d of %s: %v, want a limit of %d for %v", step, n, who, err, limitValue, wait)
		}
	}
}

func (c *clientTest) reload(limits string) {
	c.t.Helper()
	write(c.t, c.file, clientsFor(limits))
	if err := c.Reload(); err != nil {
		c.t.Fatal(err)
	}
}

// expectRemembered checks how many clients of identity a are remembered.
func (c *clientTest) expectRemembered(step string, want int) {
	c.t.Helper()
	if got, _ := c.Clients("a"); got != want {
		c.t.Errorf("%s: %d clients of a are remembered, want %d", step, got, want)
	}
}

// New clients are accepted up to the limit, and known ones always. A client stops counting one to two
// hours after its last request.
func TestClientLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newClientTest(t, "clients: 3")
		c.expectAccepted("initially", "a", 1, 2, 3)
		c.expectRejected("beyond the limit", "a", 3, 2*time.Hour, 4, 5)
		c.expectAccepted("known", "a", 3, 2, 1)
		c.expectAccepted("of another identity", "b", 4, 5)
		c.expectRejected("of another identity, beyond its own limit", "b", 2, 2*time.Hour, 1)
		if err := c.Client(c.Policy().ByName("a"), sema.ClientID{}); err != nil {
			t.Errorf("no client: %v", err)
		}
		time.Sleep(time.Hour)
		c.expectAccepted("after an hour", "a", 1, 2)
		c.expectRejected("while all are remembered", "a", 3, time.Hour, 4)
		time.Sleep(time.Hour - time.Millisecond)
		c.expectRejected("just before the second rotation", "a", 3, time.Second, 4)
		time.Sleep(time.Millisecond)
		c.expectAccepted("after client 3 was idle for two hours", "a", 4)
		c.expectRejected("the forgotten client and a new one", "a", 3, time.Hour, 3, 5)
		c.expectAccepted("active an hour ago", "a", 1, 2)
		time.Sleep(100 * time.Hour)
		c.expectAccepted("after all were idle", "a", 6, 7, 8)
		c.expectRejected("beyond the limit again", "a", 3, 2*time.Hour, 1)
		c.expectRemembered("at the end", 3)
	})
}

// Clients that stay active never free capacity for new ones.
func TestActiveClientsKeepCountingTowardLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newClientTest(t, "clients: 10")
		accepted := 0
		for hour := range 50 {
			for n := 10*hour + 9; n >= 0; n-- { // ten new clients, and all earlier ones
				if c.call("a", n+1) == nil && n >= 10*hour {
					accepted++
				}
			}
			if got, _ := c.Clients("a"); got > 10 {
				t.Fatalf("%d clients are remembered in hour %d", got, hour)
			}
			time.Sleep(time.Hour)
		}
		if accepted != 10 {
			t.Errorf("%d clients were accepted, want only the first 10, which stayed active", accepted)
		}
	})
}

// A lower limit does not affect known clients, and a higher one applies immediately. Without a limit,
// no clients are remembered.
func TestClientLimitChangesOnReload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newClientTest(t, "clients: 3")
		c.expectAccepted("initially", "a", 1, 2, 3)
		before := c.Policy().ByName("a")
		c.reload("clients: 1")
		c.expectAccepted("known, with a lower limit", "a", 1, 2, 3)
		c.expectRejected("new, with a lower limit", "a", 1, 2*time.Hour, 4)
		c.reload("clients: 4")
		c.expectAccepted("with a higher limit", "a", 4)
		c.expectRemembered("with a higher limit", 4)
		c.reload("holds: 1")
		c.expectAccepted("without a limit", "a", 1, 2, 3, 4, 5, 6, 7)
		for n := range 10 { // authorized under the old policy, but executed after the reload
			if err := c.Client(before, clientID(n+1)); err != nil {
				t.Errorf("under the old policy: %v", err)
			}
		}
		if of, identities := c.Clients("a"); of != 0 || identities != 0 {
			t.Errorf("got %d clients and %d identities remembered without a limit, want none", of, identities)
		}
	})
}

// The clients of removed identities are forgotten, so the access file bounds the memory.
func TestClientsOfRemovedIdentitiesAreForgotten(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "access.yaml")
	rules := func(n int) string {
		return fmt.Sprintf("identities: [{name: i%d, tokens: [%q]}]\nrules: [{who: [\"*\"], names: [x], rights: [read]}]\nlimits: {clients: 5}\n", n, hash(1))
	}
	write(t, file, rules(0))
	c, _ := open(t, file, time.Hour)
	for n := range 10 {
		write(t, file, rules(n))
		if err := c.Reload(); err != nil {
			t.Fatal(err)
		}
		name := fmt.Sprint("i", n)
		for client := range 20 {
			if err := c.Client(c.Policy().ByName(name), clientID(client+1)); (err == nil) != (client < 5) {
				t.Errorf("client %d of %s: %v", client, name, err)
			}
		}
		if of, identities := c.Clients(name); of != 5 || identities != 1 {
			t.Errorf("got %d clients of %s and %d identities remembered, want 5 and 1", of, name, identities)
		}
	}
}

func TestClientLimitHoldsUnderConcurrency(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	c := newClientTest(t, "clients: 100")
	var accepted atomic.Int64
	var wg sync.WaitGroup
	begin := make(chan struct{})
	for worker := range 8 {
		wg.Go(func() {
			<-begin
			for n := range 1000 {
				if c.call("a", worker*1000+n+1) == nil {
					accepted.Add(1)
				}
				_ = c.call("b", n+1)
			}
		})
	}
	close(begin)
	for range 20 {
		c.reload("clients: 100, holds: 1")
		c.reload("clients: 100")
	}
	wg.Wait()
	if accepted.Load() != 100 {
		t.Errorf("%d clients were accepted, want 100", accepted.Load())
	}
	if of, _ := c.Clients("b"); of != 2 {
		t.Errorf("%d clients of b are remembered, want 2", of)
	}
}

func TestKnownClientsAllocateNothing(t *testing.T) {
	c := newClientTest(t, "clients: 1000")
	id := c.Policy().ByName("a")
	for n := range 1000 {
		c.expectAccepted("initially", "a", n+1)
	}
	n := 0
	if allocs := testing.AllocsPerRun(1000, func() {
		n++
		if err := c.Client(id, clientID(n%1000+1)); err != nil {
			t.Fatal(err)
		}
	}); allocs > 0 {
		t.Errorf("%v allocations", allocs)
	}
}

func TestClientRetentionMatchesStateMachine(t *testing.T) {
	if access.ClientRetention != fsm.ClientRetention {
		t.Errorf("clients are remembered for %v here, and for %v by the state machine", access.ClientRetention, fsm.ClientRetention)
	}
}
