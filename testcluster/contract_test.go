package testcluster

import (
	"context"
	"fmt"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/client/session"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/testutil/adaptertest"
	"github.com/semanode/sema/testcluster/internal/contract"
)

// testContract runs all conformance checks concurrently on one cluster, which is much cheaper than
// the cluster per check that TestService needs in virtual time. It calls setup once per check.
func testContract(t *testing.T, setup func(t *testing.T, c *Cluster) (open func() sema.Service)) {
	t.Helper()
	testutil.Slow(t)
	t.Parallel()
	Run(t, Options{}, func(t *testing.T, c *Cluster) {
		var wg sync.WaitGroup
		defer wg.Wait()
		for _, section := range contract.Sections {
			for _, check := range section.Checks {
				open := setup(t, c)
				wg.Go(func() { check.Run(checkTB{t, section.Name + "/" + check.Name}, open) })
			}
		}
	})
}

// checkTB stands in for a subtest, which a bubble does not allow. It labels failures with the name
// of a check, and ends only that check's goroutine.
type checkTB struct {
	testing.TB
	name string
}

func (c checkTB) Errorf(format string, args ...any) {
	c.TB.Helper()
	c.TB.Errorf("%s: %s", c.name, fmt.Sprintf(format, args...))
}

func (c checkTB) Fatalf(format string, args ...any) {
	c.TB.Helper()
	c.Errorf(format, args...)
	runtime.Goexit()
}

func (c checkTB) Error(args ...any) { c.Errorf("%s", fmt.Sprint(args...)) }
func (checkTB) Skip(...any)         { runtime.Goexit() }

func TestContractOfTheLeader(t *testing.T) {
	testContract(t, func(_ *testing.T, c *Cluster) func() sema.Service {
		leader := c.Leader()
		users := 0
		return func() sema.Service {
			if users++; users > 1 {
				return leader.Fork() // the node itself is a single user
			}
			return leader
		}
	})
}

func TestContractOfAClient(t *testing.T) {
	testutil.Long(t) // TestContractOfAllKindsTogether includes clients
	testContract(t, func(_ *testing.T, c *Cluster) func() sema.Service {
		c.Leader()
		return func() sema.Service { return c.Client().Client }
	})
}

// These clients can reach only a follower, which forwards all their calls.
func TestContractOfAClientThatReachesAFollowerOnly(t *testing.T) {
	testutil.SkipRace(t)
	follower := ""
	testContract(t, func(_ *testing.T, c *Cluster) func() sema.Service {
		if follower == "" {
			follower = c.Follower().ID()
			c.cut(func(from, to string) bool { return !c.isNode(from) && to != follower })
		}
		return func() sema.Service { return c.ClientOf(follower).Client }
	})
}

func TestContractOfAClientInsideAFollower(t *testing.T) {
	testutil.SkipRace(t)
	testContract(t, func(t *testing.T, c *Cluster) func() sema.Service {
		follower := c.Follower()
		return func() sema.Service {
			cl := follower.Client()
			t.Cleanup(func() { _ = cl.Close() }) // never fails
			return cl
		}
	})
}

// Different kinds of Service share the same semaphores.
func TestContractOfAllKindsTogether(t *testing.T) {
	testContract(t, func(t *testing.T, c *Cluster) func() sema.Service {
		leader := c.Leader()
		embedded := c.Follower().Client()
		users := 0
		t.Cleanup(func() { _ = embedded.Close() })
		return func() sema.Service {
			users++
			switch users % 3 {
			case 1:
				return c.Client().Client
			case 2:
				return leader.Fork()
			}
			return embedded.Fork()
		}
	})
}

// adapterService hides the optional interfaces other than Sharer. It revokes through the Go client, and the
// holder observes the result over its own protocol.
type adapterService struct {
	sema.Sharer
	admin *Client
}

func (s adapterService) Revoke(ctx context.Context, name string, token uint64, grace time.Duration) (sema.Info, error) {
	return s.admin.Revoke(ctx, name, token, grace)
}

// The contract holds over every protocol. The calls go to a follower, so they are also forwarded.
func TestContractOfEveryAdapter(t *testing.T) {
	testutil.SkipRace(t)
	t.Parallel()
	for name, connect := range adaptertest.Adapters {
		t.Run(name, func(t *testing.T) {
			if name == "stream" { // the Go client uses it
				testutil.Long(t)
			}
			testContract(t, func(t *testing.T, c *Cluster) func() sema.Service {
				target := adaptertest.Target{Addr: endpoints([]string{c.Follower().ID()})[0], Dial: c.Client().net.Dial}
				admin := c.Client()
				return func() sema.Service {
					return adapterService{session.New(connect(t, target), sema.ClientID{}), admin}
				}
			})
		})
	}
}
