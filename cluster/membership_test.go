package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
)

// prepareJoin configures a node with an empty disk to join the running nodes.
func (h *harness) prepareJoin(id string) cluster.Config {
	h.t.Helper()
	cfg := h.newConfig(id)
	cfg.RaftAddr = h.freeAddr()
	for _, n := range h.nodes {
		cfg.Join = append(cfg.Join, n.RaftAddr())
	}
	h.cfgs[id] = cfg
	return cfg
}

// voters returns the IDs of the voters, according to the leader.
func (h *harness) voters() (ids []string) {
	h.t.Helper()
	st, err := h.leader().Backend().Status(context.Background(), wire.StatusRequest{})
	if err != nil {
		h.t.Fatal(err)
	}
	for _, n := range st.Nodes {
		if n.Voter {
			ids = append(ids, n.ID)
		}
	}
	return ids
}

// awaitVoters waits until the voters are exactly ids.
func (h *harness) awaitVoters(ids ...string) {
	h.t.Helper()
	testutil.Eventually(h.t, fmt.Sprintf("the voters are %v", ids), func() error {
		if got := h.voters(); !slices.Equal(got, ids) {
			return fmt.Errorf("got %v", got)
		}
		return nil
	})
}

// remove removes a member through another node, and waits until the member shuts down.
func (h *harness) remove(id string) {
	h.t.Helper()
	ctx := testContext(h.t)
	var via *cluster.Node // any other node
	for other, n := range h.nodes {
		if other != id {
			via = n
		}
	}
	if err := localClient(h.t, via).RemoveNode(ctx, id, false); err != nil {
		h.t.Fatalf("remove %s: %v", id, err)
	}
	if err := h.awaitExit(id); !errors.Is(err, cluster.ErrRemoved) {
		h.t.Errorf("%s shut down with %v, want ErrRemoved", id, err)
	}
}

// The cluster grows from one node to five and shrinks to one again while clients acquire, renew and
// release. No acknowledged lock may be lost, and tokens must increase.
func TestMembershipChangesUnderLoad(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 1, nil)
		addrs := map[string]string{}
		endpoints := []string{h.nodes["n1"].GRPCAddr()}
		for _, id := range []string{"n2", "n3", "n4", "n5"} {
			addrs[id] = h.freeAddr()
			endpoints = append(endpoints, addrs[id])
		}
		c := h.connect(client.Config{Endpoints: endpoints}) // includes the node that will remain
		load := startLoad(t, c)
		kept := acquire(t, c, "kept", "from beginning to end", time.Hour)
		join := func(ids ...string) {
			for _, id := range ids {
				h.prepareJoin(id)
				h.configure(id, func(cfg *cluster.Config) { cfg.GRPCAddr = addrs[id] })
				h.start(id)
			}
		}

		join("n2", "n3")
		h.awaitVoters("n1", "n2", "n3")
		join("n4", "n5")
		h.awaitVoters("n1", "n2", "n3", "n4", "n5")
		h.remove("n1") // the initial member, which may be the leader
		h.remove("n2")
		h.awaitVoters("n3", "n4", "n5")
		h.remove("n3")
		h.remove(h.leader().ID()) // the leader of the last two
		if len(h.nodes) != 1 {
			t.Fatalf("got %d nodes, want 1", len(h.nodes))
		}
		cycles, gap := load.stop()
		t.Logf("%d cycles; the longest took %v", cycles, gap)
		for id := range h.nodes {
			info, err := h.leader().Get(context.Background(), "kept")
			if err != nil || info.Token != kept.Token {
				t.Errorf("%s: got %+v, %v, want the original lock %+v", id, info, err, kept)
			}
		}
	})
}

// A memberLoad runs clients that acquire, renew and release.
type memberLoad struct {
	t      *testing.T
	cancel context.CancelFunc
	wg     sync.WaitGroup
	cycles atomic.Int64
	gap    atomic.Int64 // the longest cycle, in nanoseconds
}

func startLoad(t *testing.T, c *client.Client) *memberLoad {
	ctx, cancel := context.WithCancel(context.Background())
	l := &memberLoad{t: t, cancel: cancel}
	for w := range 2 {
		l.wg.Go(func() { l.work(ctx, c, fmt.Sprintf("load/%d", w)) })
	}
	t.Cleanup(func() { l.stop() })
	return l
}

func (l *memberLoad) work(ctx context.Context, c *client.Client, name string) {
	var last uint64
	for ctx.Err() == nil {
		began := time.Now()
		err := func() error {
			ctx, cancel := context.WithTimeout(context.Background(), testutil.Timeout)
			defer cancel()
			info, err := c.Acquire(ctx, name, "load", time.Minute)
			if err != nil {
				return fmt.Errorf("acquire: %w", err)
			}
			if info.Status != sema.Acquired || info.Token <= last {
				return fmt.Errorf("got %v with token %d, want a grant with a token above %d", info.Status, info.Token, last)
			}
			last = info.Token
			if _, err := c.Touch(ctx, name); err != nil { // fails if the lock was lost
				return fmt.Errorf("renew: %w", err)
			}
			return c.Release(ctx, name)
		}()
		if err != nil {
			l.t.Errorf("%s: %v", name, err)
			return
		}
		l.cycles.Add(1)
		time.Sleep(testutil.Scale(50*time.Millisecond, 10*time.Millisecond)) // limits the test's CPU time
		for took := int64(time.Since(began)); ; {
			if longest := l.gap.Load(); took <= longest || l.gap.CompareAndSwap(longest, took) {
				break
			}
		}
	}
}

// stop ends the load. It is idempotent.
func (l *memberLoad) stop() (cycles int64, longest time.Duration) {
	l.cancel()
	l.wg.Wait()
	return l.cycles.Load(), time.Duration(l.gap.Load())
}

// An initial member that returns with an empty disk must not participate, whether it bootstraps or
// joins, until its old membership is removed.
func TestWipedDiskDoesNotVote(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := startDiskHarness(t, 3, nil)
		leader := h.leader()
		wiped := "n1"
		if leader.ID() == wiped {
			wiped = "n2"
		}
		acquire(t, leader, "a", "x", time.Hour)
		h.kill(wiped)
		cfg := h.cfgs[wiped]
		h.wipe(wiped)
		h.start(wiped)
		h.awaitLog("recorded a different disk for node " + wiped)
		// With another node down, a quorum would need the vote of the empty disk.
		var other string
		for id := range h.nodes {
			if id != wiped && id != leader.ID() {
				other = id
			}
		}
		h.kill(other)
		ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
		if _, err := localClient(t, leader).Acquire(ctx, "b", "x", time.Hour); err == nil {
			t.Error("an acquire committed with the vote of an empty disk")
		}
		cancel()
		h.start(other)
		h.leader()

		h.close(wiped)
		h.wipe(wiped)
		initialMembers := cfg.Peers
		cfg.Peers = nil
		for id, n := range h.nodes {
			if id != wiped {
				cfg.Join = append(cfg.Join, n.RaftAddr())
			}
		}
		h.cfgs[wiped] = cfg
		h.start(wiped)
		if err := h.awaitExit(wiped); !errors.Is(err, sema.ErrMembership) || !strings.Contains(err.Error(), "semanode remove "+wiped) {
			t.Errorf("join with a new disk: got %v, want ErrMembership with the fix", err)
		}

		ctx, cancel = context.WithTimeout(context.Background(), 20*time.Second)
		defer cancel()
		if err := localClient(t, h.leader()).RemoveNode(ctx, wiped, false); err != nil {
			t.Fatal(err)
		}
		h.start(wiped) // reuses the directory of the rejected attempt
		h.awaitVoters("n1", "n2", "n3")
		h.close(wiped)
		cfg.Join = nil
		cfg.Peers = nil
		h.cfgs[wiped] = cfg
		h.start(wiped) // reads its membership from the directory
		h.awaitVoters("n1", "n2", "n3")
		h.close(wiped)
		cfg.Peers = initialMembers // the operator's configuration may still list the initial members
		h.cfgs[wiped] = cfg
		h.start(wiped)
		h.awaitVoters("n1", "n2", "n3")
		if info, err := localClient(t, h.nodes[wiped]).Get(ctx, "a"); err != nil || info.Owner != "x" {
			t.Errorf("the lock was lost: %+v, %v", info, err)
		}
	})
}

// Both an initial member and a member that joined can restart at a new address.
func TestMemberCanChangeAddress(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := startDiskHarness(t, 3, nil)
		h.prepareJoin("n4")
		h.start("n4")
		h.awaitVoters("n1", "n2", "n3", "n4")
		for _, id := range []string{"n1", "n4"} {
			h.close(id)
			cfg := h.cfgs[id]
			cfg.RaftAddr = h.freeAddr()
			cfg.RaftAdvertise = cfg.RaftAddr
			h.cfgs[id] = cfg
			node := h.start(id)
			testutil.Eventually(t, id+" is reachable at its new address", func() error {
				st, err := h.leader().Backend().Status(context.Background(), wire.StatusRequest{})
				if err != nil {
					return err
				}
				for _, n := range st.Nodes {
					if n.ID == id && n.RaftAddr == node.RaftAddr() && n.Err == "" && n.AppliedIndex > 0 {
						return nil
					}
				}
				return fmt.Errorf("%+v", st.Nodes)
			})
		}
		h.awaitVoters("n1", "n2", "n3", "n4")
	})
}

// Without RaftAdvertise, other nodes cannot reach a node whose listen address differs from its address
// in Peers.
func TestUnadvertisedAddressIsLogged(t *testing.T) {
	t.Parallel()
	h := newRealHarness(t, 1, nil)
	cfg := h.cfgs["n1"]
	_, port, _ := net.SplitHostPort(cfg.RaftAddr)
	for host, want := range map[string]int{"127.0.0.1": 0, "0.0.0.0": 0, "127.0.0.2": 1} {
		if host == "127.0.0.2" && runtime.GOOS != "linux" { // other systems may have only one loopback address
			continue
		}
		cfg.RaftAddr = net.JoinHostPort(host, port)
		cfg.Insecure = true
		h.cfgs["n1"] = cfg
		before := h.logs.String()
		h.start("n1")
		h.close("n1")
		if got := strings.Count(strings.TrimPrefix(h.logs.String(), before), "set --raft-advertise"); got != want {
			t.Errorf("listening on %s: got %d warnings, want %d", host, got, want)
		}
	}
}

func TestInvalidMembershipChangesAreRejected(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 3, nil)
		ctx := testContext(t)
		c := localClient(t, h.follower())
		if err := c.RemoveNode(ctx, "n9", false); !errors.Is(err, sema.ErrNotFound) {
			t.Errorf("removal of an unknown node: got %v, want ErrNotFound", err)
		}
		if err := c.RemoveNode(ctx, "", false); !errors.Is(err, sema.ErrInvalid) {
			t.Errorf("removal with an empty ID: got %v, want ErrInvalid", err)
		}
		if _, err := c.TransferLeadership(ctx, "n9"); !errors.Is(err, sema.ErrNotFound) {
			t.Errorf("transfer to an unknown node: got %v, want ErrNotFound", err)
		}
		members := h.leader().Backend()
		for name, c := range map[string]struct {
			req  wire.JoinRequest
			want error
		}{
			"different disk":              {wire.JoinRequest{ID: "n1", Incarnation: [16]byte{1}, RaftAddr: "127.0.0.1:1", Level: fsm.Level}, sema.ErrMembership},
			"address of another member":   {wire.JoinRequest{ID: "n9", Incarnation: [16]byte{1}, RaftAddr: h.nodes["n1"].RaftAddr(), Level: fsm.Level}, sema.ErrMembership},
			"move without an incarnation": {wire.JoinRequest{ID: "n1", RaftAddr: "127.0.0.1:1", Moves: true, Level: fsm.Level}, sema.ErrMembership},
			"unknown initial member":      {wire.JoinRequest{ID: "n9", RaftAddr: "127.0.0.1:1", Level: fsm.Level}, sema.ErrMembership},
			"empty ID":                    {wire.JoinRequest{Incarnation: [16]byte{1}, RaftAddr: "127.0.0.1:1", Level: fsm.Level}, sema.ErrInvalid},
			"ID with @":                   {wire.JoinRequest{ID: "n@1", Incarnation: [16]byte{1}, RaftAddr: "127.0.0.1:1", Level: fsm.Level}, sema.ErrInvalid},
			"empty address":               {wire.JoinRequest{ID: "n9", Incarnation: [16]byte{1}, Level: fsm.Level}, sema.ErrInvalid},
		} {
			c.req.Protocol = wire.CurrentProtocol
			if _, err := members.Join(ctx, c.req); !errors.Is(err, c.want) {
				t.Errorf("%s: got %v, want %v", name, err, c.want)
			}
		}
		h.awaitVoters("n1", "n2", "n3")

		// With one of three nodes down, removing the other follower would lose the quorum.
		var gone, other string
		for id := range h.nodes {
			switch {
			case id == h.leader().ID():
			case gone == "":
				gone = id
			default:
				other = id
			}
		}
		h.kill(gone)
		if err := localClient(t, h.leader()).RemoveNode(ctx, other, false); !errors.Is(err, sema.ErrMembership) || !strings.Contains(err.Error(), "--force") {
			t.Errorf("removal that loses the quorum: got %v, want ErrMembership that mentions --force", err)
		}
		if err := localClient(t, h.leader()).RemoveNode(ctx, gone, false); err != nil { // The stopped node can be removed.
			t.Error(err)
		}
	})
}

func TestTransferLeadershipThroughFollower(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 3, nil)
		ctx := testContext(t)
		to := h.follower().ID()
		c := localClient(t, h.nodes[to])
		transfer := func(to string) (leader string) {
			t.Helper()
			leader, err := c.TransferLeadership(ctx, to)
			if err != nil {
				t.Fatal(err)
			}
			return leader
		}
		for range 2 { // the second transfer targets the current leader
			if leader := transfer(to); leader != to {
				t.Fatalf("got leader %q, want %q", leader, to)
			}
		}
		if leader := transfer(""); leader == to || leader == "" {
			t.Fatalf("got leader %q, want any node except %q", leader, to)
		}
		acquire(t, c, "a", "x", time.Minute)
	})
}

// A joining node needs an address to advertise, and must not also be the only initial member.
func TestOpenRejectsInvalidJoinConfig(t *testing.T) {
	t.Parallel()
	h := startRealHarness(t, 1, nil)
	cfg := h.prepareJoin("n2")
	cfg.RaftAddr = ":0"
	cfg.Insecure = true
	if _, err := cluster.Open(context.Background(), cfg); !errors.Is(err, sema.ErrInvalid) || !strings.Contains(err.Error(), "raft-advertise") {
		t.Errorf("wildcard address: got %v, want ErrInvalid for raft-advertise", err)
	}
	cfg.RaftAddr = h.freeAddr()
	cfg.Peers = []cluster.Peer{{ID: "n2", Addr: cfg.RaftAddr}}
	if _, err := cluster.Open(context.Background(), cfg); !errors.Is(err, sema.ErrInvalid) || !strings.Contains(err.Error(), "join") {
		t.Errorf("sole initial member with Join: got %v, want ErrInvalid for join", err)
	}
}

// If no member responds, Open returns when its context is done and leaves the directory unclaimed.
func TestJoinTimesOutWithoutMembers(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := newDiskHarness(t, 1, nil)
		cfg := h.prepareJoin("n2")
		cfg.Join = []string{h.freeAddr()}
		ctx, cancel := context.WithTimeout(context.Background(), 300*time.Millisecond)
		defer cancel()
		if _, err := cluster.Open(ctx, cfg); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v, want DeadlineExceeded", err)
		}
		if _, err := cluster.ReadFounding(cfg.DataDir); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("the directory was claimed: %v", err)
		}
	})
}

// A node that bootstrapped alone and loses its disk bootstraps a second cluster, because its
// configuration names no other node. It must shut down as soon as a member of the original cluster
// contacts it.
func TestSecondBootstrapAfterDiskLossStopsNode(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 1, nil)
		for _, id := range []string{"n2", "n3"} {
			h.prepareJoin(id)
			h.start(id)
		}
		h.awaitVoters("n1", "n2", "n3")
		before, err := h.nodes["n2"].Backend().Status(context.Background(), wire.StatusRequest{NodeOnly: true})
		if err != nil {
			t.Fatal(err)
		}
		money := acquire(t, localClient(t, h.leader()), "money", "alice", time.Hour)
		h.kill("n1")
		h.wipe("n1")
		h.start("n1")
		if err := h.awaitExit("n1"); !errors.Is(err, cluster.ErrFoundedAgain) {
			t.Errorf("n1 shut down with %v, want ErrFoundedAgain", err)
		}

		after, err := h.nodes["n2"].Backend().Status(context.Background(), wire.StatusRequest{NodeOnly: true})
		if err != nil || after.ClusterID != before.ClusterID {
			t.Errorf("got cluster ID %q, %v, want %q", after.ClusterID, err, before.ClusterID)
		}
		for id, n := range h.nodes { // neither has joined n1's new cluster
			if info, err := localClient(t, n).Get(context.Background(), "money"); err != nil || info.Token != money.Token || info.Owner != "alice" {
				t.Errorf("%s lost the lock: %+v, %v", id, info, err)
			}
		}
	})
}

// A node that joins without a cluster name adopts and stores the cluster's.
func TestJoinAdoptsClusterName(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := startDiskHarness(t, 1, func(c *cluster.Config) { c.ClusterName = "prod" })
		h.prepareJoin("n2")
		h.start("n2")
		h.awaitVoters("n1", "n2")
		h.close("n2")
		h.start("n2") // still without a configured name
		h.awaitVoters("n1", "n2")
		h.close("n2")
		cfg := h.cfgs["n2"]
		cfg.ClusterName = "test"
		if _, err := cluster.Open(context.Background(), cfg); err == nil || !strings.Contains(err.Error(), `"prod", not "test"`) {
			t.Errorf("open with another cluster name: got %v, want an error with both names", err)
		}
		h.start("n2")
	})
}

func TestClientPortRejectsJoin(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 1, nil)
		_, err := semav1.NewSemaClient(h.dialGRPC(h.nodes["n1"])).Join(testContext(t), &semav1.JoinRequest{Id: "n9", Incarnation: make([]byte, 16), RaftAddr: h.freeAddr()})
		if status.Code(err) != codes.PermissionDenied {
			t.Errorf("got %v, want PermissionDenied", err)
		}
		h.awaitVoters("n1")
	})
}

// A request to change a member's address must not add a member.
func TestAddressChangeOfNonMemberIsRejected(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 3, nil)
		members := h.leader().Backend()
		_, err := members.Join(context.Background(), wire.JoinRequest{ID: "n4", Incarnation: [16]byte{4}, RaftAddr: "127.0.0.1:1", Moves: true, Level: fsm.Level,
			Protocol: wire.CurrentProtocol})
		if !errors.Is(err, sema.ErrNotFound) {
			t.Errorf("got %v, want ErrNotFound", err)
		}
		h.awaitVoters("n1", "n2", "n3")
	})
}

// A node is removed and rejoins with a new disk. A late duplicate of the removal must not remove the
// new member. A request that does not name the incarnation removes the current one.
func TestDuplicateRemovalKeepsNewIncarnation(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 3, nil)
		ctx := testContext(t)
		h.kill("n1")
		membership := func() wire.Backend { return h.leader().Backend() }
		var name string
		retryOnLeader := func(do func() error) {
			t.Helper()
			testutil.Eventually(t, "a leader responds", func() error {
				if err := do(); errors.Is(err, sema.ErrNotLeader) {
					return err
				} else if err != nil {
					t.Fatal(err)
				}
				return nil
			})
		}
		retryOnLeader(func() (err error) { name, err = membership().Member(ctx, "n1"); return err })
		first := wire.RemoveRequest{ID: "n1", Member: name}
		retryOnLeader(func() error { return membership().Remove(ctx, first) })
		if _, err := membership().Member(ctx, "n1"); !errors.Is(err, sema.ErrNotFound) {
			t.Errorf("Member after the removal: got %v, want ErrNotFound", err)
		}
		h.wipe("n1")
		h.prepareJoin("n1")
		h.start("n1")
		h.awaitVoters("n1", "n2", "n3")
		if err := membership().Remove(ctx, first); !errors.Is(err, sema.ErrNotFound) || !strings.Contains(err.Error(), "new disk") {
			t.Errorf("duplicate removal: got %v, want ErrNotFound that mentions the new disk", err)
		}
		if now, err := membership().Member(ctx, "n1"); err != nil || now == name || !strings.HasPrefix(now, "n1@") {
			t.Errorf("got member %q, %v, want a different incarnation than %q", now, err, name)
		}
		h.awaitVoters("n1", "n2", "n3")
		if err := membership().Remove(ctx, wire.RemoveRequest{ID: "n1"}); err != nil { // without a member name
			t.Fatal(err)
		}
		h.awaitVoters("n2", "n3")
		_ = h.awaitExit("n1")
	})
}

// After a stopped member is removed, the leader must stop dialing its address, which another node may
// reuse.
func TestLeaderStopsDialingRemovedMember(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 3, nil)
		leader := h.leader()
		stopped := h.follower()
		h.kill(stopped.ID())
		lis, err := h.network.Listen(t.Context(), stopped.RaftAddr())
		if err != nil {
			t.Fatal(err)
		}
		var attempts, latest atomic.Int64 // number of connections, and the time of the latest
		var accepting sync.WaitGroup
		accepting.Go(func() {
			for {
				conn, err := lis.Accept()
				if err != nil {
					return
				}
				latest.Store(time.Now().UnixNano())
				attempts.Add(1)
				_ = conn.Close()
			}
		})
		defer accepting.Wait()
		defer lis.Close()
		quietFor := func() time.Duration { return time.Since(time.Unix(0, latest.Load())) }
		testutil.Eventually(t, "replication has backed off, so that only heartbeats are sent", func() error {
			if n := attempts.Load(); n < 20 {
				return fmt.Errorf("%d connections", n)
			}
			return nil
		})

		ctx := testContext(t)
		if _, err := localClient(t, leader).Status(ctx); err != nil { // contacts all members
			t.Fatal(err)
		}
		if err := localClient(t, leader).RemoveNode(ctx, stopped.ID(), false); err != nil {
			t.Fatal(err)
		}
		const heartbeats = 4 * cluster.ElectionTimeout // several heartbeat intervals
		testutil.Eventually(t, "the leader stops connecting", func() error {
			if quiet := quietFor(); quiet < heartbeats {
				return fmt.Errorf("the last connection was %v ago", quiet)
			}
			return nil
		})
	})
}
