package testcluster

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/testkit/memnet"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
)

// A lockReader returns what one kind of read at one node reports about a lock, or [sema.ErrNotFound].
type lockReader func(ctx context.Context, node wire.Backend, name string) (sema.Info, error)

// infoReaders are the reads that return a whole [sema.Info].
var infoReaders = map[string]lockReader{
	"get": func(ctx context.Context, node wire.Backend, name string) (sema.Info, error) {
		got, err := node.Get(ctx, sema.GetRequest{Name: name, Holders: 1})
		if got.ExpiresIn != nil && *got.ExpiresIn == 0 {
			got.Info.Expired = true
		}
		return got.Info, err
	},
	"list": func(ctx context.Context, node wire.Backend, name string) (sema.Info, error) {
		page, err := node.List(ctx, sema.ListRequest{Prefix: name})
		if err != nil {
			return sema.Info{}, err
		}
		if len(page.Infos) == 0 {
			return sema.Info{}, sema.ErrNotFound
		}
		return page.Infos[0], nil
	},
}

// checkKey is the read of the Redis gateway.
func checkKey(ctx context.Context, node wire.Backend, name string) (wire.KeyState, error) {
	r, err := node.Swap(ctx, wire.SwapRequest{Steps: []wire.SwapStep{{Name: name}}})
	if err != nil {
		return wire.KeyState{}, err
	}
	return r.Keys[0], nil
}

// awaitSwaps waits until the leader has raised the feature level that checkKey needs.
func awaitSwaps(c *Cluster) {
	c.Eventually("the cluster accepts swaps", func() error {
		_, err := checkKey(context.Background(), c.Leader().Backend(), "nothing")
		return err
	})
}

// allReaders returns infoReaders and the gateway's read.
func allReaders() map[string]lockReader {
	return map[string]lockReader{"get": infoReaders["get"], "list": infoReaders["list"],
		"check": func(ctx context.Context, node wire.Backend, name string) (sema.Info, error) {
			key, err := checkKey(ctx, node, name)
			if err == nil && key.Token == 0 {
				err = sema.ErrNotFound
			}
			return sema.Info{Token: key.Token, Expired: key.Left == 0}, err
		},
	}
}

var exclusiveAndPermit = map[string]sema.Terms{"exclusive": {}, "permit": {Permits: 2}}

// A request to take over may arrive late, and starts an election at once. The old leader then still has its lease, and
// responses to its earlier heartbeats may be on their way.
func TestDeposedLeaderServesNoRead(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		responseDelay time.Duration
		pipelines     bool
	}{
		"within its lease":                  {0, true},
		"with late responses":               {2 * time.Second, false},
		"with late responses in a pipeline": {2 * time.Second, true},
	} {
		for kind, read := range allReaders() {
			t.Run(name+"/"+kind, func(t *testing.T) { testDeposedLeader(t, test.responseDelay, test.pipelines, read) })
		}
	}
}

func testDeposedLeader(t *testing.T, responseDelay time.Duration, pipelines bool, read lockReader) {
	const electionTimeout = 5 * time.Second
	var transports sync.Map // by node ID
	opts := Options{ElectionTimeout: electionTimeout, Tune: func(cfg *cluster.Config) {
		id := cfg.ID
		cfg.Host.WrapTransport = func(inner raft.Transport) raft.Transport {
			wrapped := &divertingTransport{fullTransport: inner.(fullTransport), pipelines: pipelines}
			transports.Store(id, wrapped)
			return wrapped
		}
	}}
	transportOf := func(id string) *divertingTransport {
		stored, _ := transports.Load(id)
		return stored.(*divertingTransport)
	}
	Run(t, opts, func(t *testing.T, c *Cluster) {
		old := c.Leader()
		c.Eventually("every node has joined the cluster", c.checkBootstrapped)
		others := c.others(old.ID())
		own := transportOf(old.ID())
		own.choose(others[0])
		time.Sleep(electionTimeout) // for a heartbeat, which has the node's Raft ID

		inbound := func(_, to string) bool { return to == old.ID() }
		outbound := func(from, _ string) bool { return from == old.ID() }
		defer c.net.Impose(&memnet.Rule{Match: inbound, Block: responseDelay == 0, Delay: responseDelay})()
		time.Sleep(responseDelay * 3 / 4)
		defer c.net.Impose(&memnet.Rule{Match: outbound, Block: true})()
		own.mu.Lock()
		target, takeOver := own.target, &raft.TimeoutNowRequest{RPCHeader: own.header}
		own.mu.Unlock()
		testutil.Must(t, transportOf(others[1]).TimeoutNow(target.ID, target.Address, takeOver, new(raft.TimeoutNowResponse)))
		for !c.Node(others[0]).IsLeader() {
			time.Sleep(time.Millisecond)
		}
		acquireWith(t, c.ClientOf(others[0]), "job", time.Hour, sema.Terms{})
		if !old.IsLeader() {
			t.Fatal("inconclusive: the old leader has already stepped down")
		}

		if _, err := read(t.Context(), old.Backend(), "job"); !errors.Is(err, sema.ErrNotLeader) && !errors.Is(err, sema.ErrOutcomeUnknown) {
			t.Errorf("the old leader returned the error %v for a lock that its successor has granted", err)
		}
	})
}

// A failover loses the cluster time since the last entry.
func TestReportedExpiryOutlastsFailover(t *testing.T) {
	t.Parallel()
	for name, terms := range exclusiveAndPermit {
		for kind, read := range allReaders() {
			t.Run(name+"/"+kind, func(t *testing.T) {
				Run(t, Options{}, func(t *testing.T, c *Cluster) {
					isLive := func() bool {
						info, err := read(t.Context(), c.Leader().Backend(), "job")
						if errors.Is(err, sema.ErrNotFound) {
							return false
						}
						testutil.Must(t, err)
						return !info.Expired
					}
					awaitSwaps(c)
					acquireWith(t, c.Client(), "job", 1800*time.Millisecond, terms)
					for isLive() {
						time.Sleep(10 * time.Millisecond)
					}
					c.Kill(c.Leader().ID())
					if isLive() {
						t.Error("a lock that had expired is live again after a failover")
					}
				})
			})
		}
	}
}

func TestReportedCutoffOutlastsFailover(t *testing.T) {
	t.Parallel()
	for name, terms := range exclusiveAndPermit {
		for kind, read := range infoReaders {
			t.Run(name+"/"+kind, func(t *testing.T) {
				Run(t, Options{}, func(t *testing.T, c *Cluster) {
					cl := c.Client()
					held, err := cl.WithTerms(terms).Acquire(t.Context(), "job", "owner", time.Minute)
					testutil.Must(t, err)
					info, err := cl.Revoke(t.Context(), "job", held.Token, 1800*time.Millisecond)
					for err == nil && info.Cutoff().In > 0 {
						time.Sleep(10 * time.Millisecond)
						info, err = read(t.Context(), c.Leader().Backend(), "job")
					}
					testutil.Must(t, err)
					c.Kill(c.Leader().ID())
					_, err = c.Leader().Backend().Touch(t.Context(), wire.TouchRequest{Name: "job", Token: held.Token})
					if !errors.Is(err, sema.ErrNotHeld) {
						t.Errorf("a renewal after the reported cutoff returned %v, want ErrNotHeld", err)
					}
				})
			})
		}
	}
}

// A holder may rely on the time that a read reports, although entries can be a second apart.
func TestReadsReportCurrentTimeLeft(t *testing.T) {
	t.Parallel()
	const ttl, atMost = time.Minute, 2 * time.Minute
	Run(t, Options{}, func(t *testing.T, c *Cluster) {
		awaitSwaps(c)
		cl := c.Client()
		acquireWith(t, cl, "job", ttl, sema.Terms{AtMost: atMost})
		granted := time.Now()
		for range 10 {
			time.Sleep(370 * time.Millisecond)
			passed := time.Since(granted)
			expect := func(what string, left, total time.Duration) {
				t.Helper()
				if most := total - passed; left > most || left < most-100*time.Millisecond {
					t.Fatalf("%s is %v, want just below %v", what, left, most)
				}
			}
			got, err := cl.Line(t.Context(), sema.GetRequest{Name: "job", Holders: 1})
			testutil.Must(t, err)
			expect("the time to the expiry", *got.ExpiresIn, ttl)
			expect("the time to the cutoff", got.Info.Cutoff().In, atMost)
			expect("the holder's time to the cutoff", got.Holders[0].Cutoff().In, atMost)
			page, err := cl.List(t.Context(), sema.ListRequest{})
			testutil.Must(t, err)
			expect("the listed time to the cutoff", page.Infos[0].Cutoff().In, atMost)
			key, err := checkKey(t.Context(), c.Leader().Backend(), "job")
			testutil.Must(t, err)
			expect("the gateway's time to the expiry", key.Left, ttl)
		}
	})
}

// After a write with an unknown outcome, the Redis gateway retries its attempt as a read.
func TestRetriedCheckFencesLateWrite(t *testing.T) {
	t.Parallel()
	Run(t, Options{}, func(t *testing.T, c *Cluster) {
		awaitSwaps(c)
		node := c.Leader().Backend()
		attempt := sema.Attempt{Client: sema.ClientID{1}, Seq: 1}
		_, err := node.Swap(t.Context(), wire.SwapRequest{Steps: []wire.SwapStep{{Name: "job"}}, Attempt: attempt, Retry: true})
		testutil.Must(t, err)
		late := wire.SwapStep{Name: "job", Action: wire.SwapGrant, Owner: "late", TTL: time.Minute}
		_, err = node.Swap(t.Context(), wire.SwapRequest{Steps: []wire.SwapStep{late}, Attempt: attempt})
		testutil.Must(t, err)
		if _, err := node.Get(t.Context(), sema.GetRequest{Name: "job"}); !errors.Is(err, sema.ErrNotFound) {
			t.Errorf("got %v, want ErrNotFound: the late write must have no effect", err)
		}
	})
}

// Heartbeats bypass the followers' disks, so they would confirm the reads of a leader that commits nothing.
func TestLeaderThatCannotCommitServesNoRead(t *testing.T) {
	t.Parallel()
	Run(t, Options{}, func(t *testing.T, c *Cluster) {
		leader := c.Leader()
		acquireWith(t, c.Client(), "job", time.Minute, sema.Terms{})
		for _, id := range c.others(leader.ID()) {
			c.machine(id).disk.Stall()
			defer c.machine(id).disk.Unstall()
		}
		time.Sleep(2 * time.Second) // for a clock entry
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := leader.Backend().Get(ctx, sema.GetRequest{Name: "job"}); err == nil {
			t.Error("the leader served a read, although its last entry is not committed")
		}
	})
}

// The manual advises a read after an unknown outcome.
func TestReadFollowsTimedOutWrite(t *testing.T) {
	t.Parallel()
	for kind, read := range allReaders() {
		t.Run(kind, func(t *testing.T) {
			Run(t, Options{}, func(t *testing.T, c *Cluster) {
				awaitSwaps(c)
				leader := c.Leader()
				cl := c.ClientOf(leader.ID())
				held, err := cl.Acquire(t.Context(), "job", "owner", time.Minute)
				testutil.Must(t, err)
				for _, id := range c.IDs() {
					c.machine(id).disk.SetLatency(0, 600*time.Millisecond)
				}
				ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
				defer cancel()
				if _, err := cl.ReleaseToken(ctx, "job", held.Token); !errors.Is(err, sema.ErrOutcomeUnknown) {
					t.Fatalf("the release returned %v, want ErrOutcomeUnknown", err)
				}
				if _, err := read(t.Context(), leader.Backend(), "job"); !errors.Is(err, sema.ErrNotFound) {
					t.Errorf("got %v, want ErrNotFound: the release was already proposed", err)
				}
			})
		})
	}
}

// The leader is deposed while the read waits for the release, which the successor then commits. The order of the leader's
// goroutines decides whether a wrong leader would respond, so the test runs several times.
func TestReadFollowsTimedOutWriteAcrossFailover(t *testing.T) {
	t.Parallel()
	for range 10 {
		Run(t, Options{}, func(t *testing.T, c *Cluster) {
			leader := c.Leader()
			c.Eventually("every node has joined the cluster", c.checkBootstrapped)
			held, err := c.Client().Acquire(t.Context(), "job", "owner", time.Minute)
			testutil.Must(t, err)
			time.Sleep(200 * time.Millisecond) // for the pipelines
			for _, id := range c.others(leader.ID()) {
				c.machine(id).disk.SetLatency(0, 600*time.Millisecond)
			}
			ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
			defer cancel()
			_, err = leader.Backend().Release(ctx, wire.ReleaseRequest{Name: "job", Token: held.Token})
			if !errors.Is(err, sema.ErrOutcomeUnknown) {
				t.Fatalf("the release returned %v, want ErrOutcomeUnknown", err)
			}
			time.AfterFunc(20*time.Millisecond, func() { c.Isolate(leader.ID()) })
			if _, err := leader.Backend().Get(t.Context(), sema.GetRequest{Name: "job"}); !errors.Is(err, sema.ErrNotLeader) {
				t.Errorf("got %v, want ErrNotLeader: the outcome of the release is unknown", err)
			}
		})
	}
}
