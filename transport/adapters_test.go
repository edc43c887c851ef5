package transport_test

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/server/access"
	"github.com/semanode/sema/internal/server/dispatch"
	"github.com/semanode/sema/internal/server/httpapi"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/testutil/adaptertest"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
	"github.com/semanode/sema/transport"
)

// adapter is a node with access control, reached over one protocol.
type adapter struct {
	*securedNode
	leader *fakenode.Node // the node itself, or the one that it forwards to
	calls  *dispatch.Calls
	as     func(access.Token) adaptertest.Client
}

// forEveryAdapter runs a test over each protocol, against a leader and against a follower.
func forEveryAdapter(t *testing.T, test func(*testing.T, adapter)) {
	for name, connect := range adaptertest.Adapters {
		for _, role := range []string{"leader", "follower"} {
			runVirtual(t, name+"/"+role, func(t *testing.T) {
				a := adapter{calls: dispatch.NewCalls()}
				a.securedNode = serveSecured(t, false, func(cfg *transport.ServerConfig) {
					cfg.MaxConns = 100
					cfg.Calls = a.calls
					cfg.Peers = newPeers(t)
					cfg.HTTP = func(g *transport.Gateway) http.Handler {
						return httpapi.New(httpapi.Config{Backend: func(r *http.Request) httpapi.Backend { return g.Backend(r) }})
					}
				})
				a.leader = &a.Node
				if role == "follower" {
					leader := serveWith(t, transport.ServerConfig{NodeID: "n2", FromNodes: true})
					a.leader = &leader.Node
					a.follow(leader.addr)
				}
				a.as = func(token access.Token) adaptertest.Client {
					return connect(t, adaptertest.Target{Addr: a.addr, Token: string(token), Dial: dialer(t)})
				}
				test(t, a)
			})
		}
	}
}

// follow makes the node a follower of the leader at the given address.
func (g *securedNode) follow(addr string) {
	g.Intercept(func(context.Context, any, func() error) error {
		return &sema.NotLeaderError{Leader: sema.Leader{ID: "n2", RaftAddr: addr}}
	})
}

var allMethods = []wire.Method{wire.MethodAcquire, wire.MethodWait, wire.MethodTouch, wire.MethodRelease, wire.MethodGet}

// validCall returns a call by the given client. Each method uses a different name under prefix.
func validCall(m wire.Method, prefix string, client byte) *wire.Call {
	call := &wire.Call{Method: m, Name: prefix + m.String(), Token: 1000}
	if m == wire.MethodAcquire || m == wire.MethodWait {
		call.Token = 0
		call.Owner = "me"
		call.Timeout = time.Hour
		call.Attempt = attemptBy(client, uint64(m))
		call.Attempt.LowestOpen = 1
	}
	return call
}

// occupy acquires a name directly on the leader.
func (a adapter) occupy(t *testing.T, name string) sema.Info {
	t.Helper()
	info, err := a.leader.Acquire(t.Context(), wire.AcquireRequest{Name: name, Owner: "other", Timeout: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	return info
}

func TestAdaptersCheckPermissions(t *testing.T) {
	testutil.Slow(t)
	forEveryAdapter(t, func(t *testing.T, a adapter) {
		for _, tc := range []struct {
			token       access.Token
			prefix      string
			write, read error
		}{
			{"", "shipping/", sema.ErrUnauthenticated, sema.ErrUnauthenticated},
			{unknownToken, "shipping/", sema.ErrUnauthenticated, sema.ErrUnauthenticated},
			{shipping, "billing/", sema.ErrDenied, sema.ErrDenied},
			{operator, "shipping/", sema.ErrDenied, nil},
			{shipping, "shipping/", nil, nil},
		} {
			send := a.as(tc.token)
			for _, m := range allMethods {
				want := tc.write
				if m == wire.MethodGet {
					want = tc.read
				}
				call := validCall(m, tc.prefix, 1)
				before := len(a.leader.Requests())
				send(testContext(t), call)
				executed := len(a.leader.Requests()) > before
				wrongError := want != nil && !errors.Is(call.Err, want)
				if executed != (want == nil) || wrongError {
					t.Errorf("%v of %s: executed = %v, error = %v; want error %v", m, call.Name, executed, call.Err, want)
				}
			}
		}
	})
}

func TestAdaptersChargeTheCallersAccount(t *testing.T) {
	testutil.Slow(t)
	forEveryAdapter(t, func(t *testing.T, a adapter) {
		send := a.as(shipping)
		for _, m := range allMethods {
			call := validCall(m, "shipping/", 1)
			// A claim that must be ignored.
			call.Account = &wire.Account{Identity: "billing"}
			call.Forwarder = "n3"
			send(testContext(t), call)
		}
		want := wire.Account{Identity: "shipping", Holds: 7, Tickets: 3, AllHolds: 50}
		charged := accountsOf(a.leader)
		if len(charged) < 4 || slices.ContainsFunc(charged, func(got wire.Account) bool { return got != want }) {
			t.Errorf("the leader charged %+v, want %+v for each write", charged, want)
		}
	})
}

// accountsOf returns the account of each write that a node has received.
func accountsOf(node *fakenode.Node) (accounts []wire.Account) {
	for _, req := range node.Requests() {
		var account *wire.Account
		switch req := req.(type) {
		case wire.AcquireRequest:
			account = req.Account
		case fakenode.Wait:
			account = req.Account
		case wire.TouchRequest:
			account = req.Account
		case wire.ReleaseRequest:
			account = req.Account
		default:
			continue
		}
		if account == nil {
			account = new(wire.Account)
		}
		accounts = append(accounts, *account)
	}
	return accounts
}

func TestAdaptersRedactTheHolder(t *testing.T) {
	testutil.Slow(t)
	forEveryAdapter(t, func(t *testing.T, a adapter) {
		a.reload(strings.Replace(rules, "rules:\n", "rules:\n  - {who: [shipping], names: [\"hidden/\"], rights: [acquire]}\n", 1))
		for prefix, want := range map[string]string{"shipping/": "other", "hidden/": dispatch.SomebodyElse} {
			call := validCall(wire.MethodAcquire, prefix, prefix[0])
			a.occupy(t, call.Name)
			a.as(shipping)(testContext(t), call)
			if got := call.Info; call.Err != nil || got.Owner != want || (got.Token == 0) != (want == dispatch.SomebodyElse) {
				t.Errorf("%s: got %+v, %v; want owner %q", call.Name, got, call.Err, want)
			}
		}
	})
}

func TestAdaptersLimitClients(t *testing.T) {
	testutil.Slow(t)
	forEveryAdapter(t, func(t *testing.T, a adapter) {
		a.reload(twoClients)
		send := a.as(shipping)
		for client, want := range []error{nil, nil, sema.ErrLimit} {
			call := validCall(wire.MethodAcquire, "shipping/", byte(client+1))
			if send(testContext(t), call); !errors.Is(call.Err, want) {
				t.Errorf("client %d: got %v, want %v", client+1, call.Err, want)
			}
		}
	})
}

func TestAdaptersLimitTheRateButRenew(t *testing.T) {
	testutil.Slow(t)
	forEveryAdapter(t, func(t *testing.T, a adapter) {
		a.reload(twoClients) // lets "limited" acquire
		send := a.as(limited)
		held := a.occupy(t, "held")
		testutil.Until(t, "a request exceeds the rate", func() bool {
			_, err := send.Get(testContext(t), sema.GetRequest{Name: held.Name})
			return errors.Is(err, sema.ErrLimit)
		})
		if _, err := send.Touch(testContext(t), wire.TouchRequest{Name: held.Name, Token: held.Token}); err != nil {
			t.Errorf("renewal above the rate: %v", err)
		}
	})
}

func TestAdaptersEndWaitsWhenPermissionIsRevoked(t *testing.T) {
	testutil.Slow(t)
	forEveryAdapter(t, func(t *testing.T, a adapter) {
		call := validCall(wire.MethodWait, "shipping/", 1)
		a.occupy(t, call.Name)
		send := a.as(shipping)
		ended := make(chan error, 1)
		go func() {
			_, err := send.Wait(t.Context(), call.AcquireRequest(), nil)
			ended <- err
		}()
		testutil.Until(t, "the waiter is queued", func() bool { return len(a.leader.Line(call.Name)) == 1 })
		a.reload(strings.Replace(rules, `["shipping/", "public"]`, `["public"]`, 1))
		testutil.Until(t, "the wait ends", func() bool { return len(ended) == 1 })
		if err := <-ended; !errors.Is(err, sema.ErrOutcomeUnknown) && !errors.Is(err, sema.ErrDenied) {
			t.Errorf("got %v, want an unknown outcome or a denial", err)
		}
	})
}

func TestAdaptersCountAndAuditCalls(t *testing.T) {
	testutil.Slow(t)
	forEveryAdapter(t, func(t *testing.T, a adapter) {
		send := a.as(shipping)
		send(testContext(t), validCall(wire.MethodAcquire, "shipping/", 1))
		send(testContext(t), validCall(wire.MethodAcquire, "billing/", 1))
		for _, of := range a.calls.Read() {
			if of.Method == "Acquire" && (of.Codes["OK"] != 1 || of.Codes["DENIED"] != 1 || of.Took.Count != 2) {
				t.Errorf("counted %v in %d observations, want one OK and one DENIED", of.Codes, of.Took.Count)
			}
		}
		if open, _ := a.calls.Open(); open != 0 || a.calls.Acquires(sema.Acquired) != 1 {
			t.Errorf("%d open calls and %d grants, want 0 and 1", open, a.calls.Acquires(sema.Acquired))
		}
		testutil.Until(t, "the denial is audited", func() bool { return strings.Contains(a.log.String(), semav1.Sema_Acquire_FullMethodName) })
	})
}

func TestAdaptersCountADisconnectAsCanceled(t *testing.T) {
	testutil.Slow(t)
	forEveryAdapter(t, func(t *testing.T, a adapter) {
		call := validCall(wire.MethodWait, "shipping/", 1)
		a.occupy(t, call.Name)
		ctx, disconnect := context.WithCancel(t.Context())
		defer disconnect()
		go a.as(shipping)(ctx, call)
		testutil.Until(t, "the waiter is queued", func() bool { return len(a.leader.Line("shipping/Wait")) == 1 })
		disconnect()
		testutil.Until(t, "the wait is counted as canceled", func() bool {
			return slices.ContainsFunc(a.calls.Read(), func(of dispatch.CallsOf) bool { return of.Method == "Wait" && of.Codes["CANCELED"] == 1 })
		})
	})
}

func TestStreamsAreAuthenticatedBeforeTheirRequest(t *testing.T) {
	virtual(t, func(t *testing.T) {
		conn := serveSecured(t, false, nil).connect(unknownToken, nil)
		for _, method := range []string{semav1.Sema_Wait_FullMethodName, semav1.Watcher_Watch_FullMethodName, semav1.Backup_Save_FullMethodName} {
			stream, err := conn.NewStream(testContext(t), &grpc.StreamDesc{ServerStreams: true}, method)
			if err == nil {
				err = stream.RecvMsg(new(semav1.WaitResponse))
			}
			if status.Code(err) != codes.Unauthenticated {
				t.Errorf("%s: got %v, want Unauthenticated", method, err)
			}
		}
	})
}

func TestLargeReadsDoNotUseTheSharedStream(t *testing.T) {
	virtual(t, func(t *testing.T) {
		calls := dispatch.NewCalls()
		leader := serveWith(t, transport.ServerConfig{NodeID: "n2", Calls: calls})
		follower := serve(t, "n1", newPeers(t))
		follower.follow("n2", leader.addr)
		stream := newStream(t, follower.conn)
		for _, tc := range []struct{ line, streams int }{{10, 0}, {0, 1}} {
			call := &wire.Call{Method: wire.MethodGet, Name: "free", Line: tc.line}
			stream.Do(testContext(t), call, 0, nil)
			if _, streams := calls.Open(); status.Code(call.Err) != codes.NotFound || streams != tc.streams {
				t.Errorf("line %d: got %v with %d streams at the leader, want NotFound with %d", tc.line, call.Err, streams, tc.streams)
			}
		}
	})
}
