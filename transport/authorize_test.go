package transport_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/lib/network/pki"
	"github.com/semanode/sema/internal/server/access"
	"github.com/semanode/sema/internal/server/dispatch"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/testutil/fuzz"
	"github.com/semanode/sema/internal/testutil/pkitest"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
	"github.com/semanode/sema/transport"
)

// Access tokens. The rules define an identity for all but unknownToken.
var (
	shipping, operator, limited = access.NewToken(), access.NewToken(), access.NewToken()
	unknownToken                = access.NewToken()
)

var rules = `
identities:
  - {name: billing, certificate: {cn: [billing], dns: [billing.example.com]}}
  - {name: shipping, tokens: ["` + shipping.Hash().String() + `"], limits: {holds: 7, tickets: 3}}
  - {name: operator, tokens: ["` + operator.Hash().String() + `"]}
  - {name: limited, tokens: ["` + limited.Hash().String() + `"], limits: {requests-per-second: 1, burst: 5}}
rules:
  - {who: [billing], names: ["billing/"], rights: [read, acquire]}
  - {who: [shipping], names: ["shipping/", "public"], rights: [read, acquire]}
  - {who: [limited], names: [""], rights: [read]}
  - {who: [operator], names: [""], rights: [read, force]}
  - {who: [operator], rights: [admin]}
cluster: {holds: 50}
`

// securedNode is a node with access control.
type securedNode struct {
	fakenode.Node
	t       testing.TB
	addr    string
	ca      *pkitest.CA // nil without TLS
	control *access.Control
	file    string
	server  *transport.Server
	log     *testutil.Buffer
}

func serveSecured(t testing.TB, withTLS bool, change func(*transport.ServerConfig)) *securedNode {
	t.Helper()
	g := &securedNode{t: t, file: filepath.Join(t.TempDir(), "access.yaml"), log: new(testutil.Buffer)}
	g.write(rules)
	var err error
	g.control, err = access.Open(access.Config{File: g.file, Every: time.Hour, Settle: time.Millisecond, Logger: hclog.New(&hclog.LoggerOptions{Output: g.log})})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(g.control.Close)
	cfg := transport.ServerConfig{NodeID: "n1", Backend: &g.Node, Access: g.control}
	if withTLS {
		g.ca = pkitest.New(t)
		cfg.TLS = &tls.Config{Certificates: []tls.Certificate{g.ca.Cert(nil)}, ClientCAs: g.ca.Pool(), ClientAuth: tls.VerifyClientCertIfGiven}
	}
	if change != nil {
		change(&cfg)
	}
	lis := listen(t)
	g.addr = lis.Addr().String()
	g.server = transport.NewServer(cfg)
	runServer(t, g.server, lis)
	return g
}

func (g *securedNode) write(text string) {
	g.t.Helper()
	if err := os.WriteFile(g.file, []byte(text), 0o600); err != nil {
		g.t.Fatal(err)
	}
}

// reload replaces the rules.
func (g *securedNode) reload(text string) {
	g.t.Helper()
	g.write(text)
	if err := g.control.Reload(); err != nil {
		g.t.Fatal(err)
	}
}

// certificate returns a client certificate with the given common name and DNS names.
func (g *securedNode) certificate(cn string, dns ...string) tls.Certificate {
	return g.ca.Cert(func(r *pki.Request) {
		r.Name = cn
		r.Hosts = dns
		r.Server = false
	})
}

// bearer sends a token, also without TLS.
type bearer access.Token

func (b bearer) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return map[string]string{"authorization": "Bearer " + string(b)}, nil
}
func (bearer) RequireTransportSecurity() bool { return false }

// connect returns a connection with this token and certificate. An empty token and a nil certificate
// mean none.
func (g *securedNode) connect(token access.Token, cert *tls.Certificate) *grpc.ClientConn {
	g.t.Helper()
	creds := insecure.NewCredentials()
	if g.ca != nil {
		cfg := &tls.Config{RootCAs: g.ca.Pool()}
		if cert != nil {
			cfg.Certificates = []tls.Certificate{*cert}
		}
		creds = credentials.NewTLS(cfg)
	}
	options := []grpc.DialOption{grpc.WithTransportCredentials(creds)}
	if token != "" {
		options = append(options, grpc.WithPerRPCCredentials(bearer(token)))
	}
	return dialGRPC(g.t, g.addr, options...)
}

func (g *securedNode) client(token access.Token) semav1.SemaClient {
	return semav1.NewSemaClient(g.connect(token, nil))
}

// The table of commands covers every method. A new method is denied to all callers until it has a row.
func TestEveryMethodHasAPermission(t *testing.T) {
	virtual(t, func(t *testing.T) {
		g := serveSecured(t, false, nil)
		for _, method := range g.server.Methods() {
			if !dispatch.Known(method) {
				t.Errorf("%s has no row in the table of package dispatch: which permission does it need?", method)
			}
		}
	})
}

// errQueued ends a wait after the node has queued it.
var errQueued = errors.New("queued")

// namedCalls makes one call of each method for a name. None of them blocks if the lock is held.
var namedCalls = map[string]func(ctx context.Context, c semav1.SemaClient, name string) error{
	"Acquire": func(ctx context.Context, c semav1.SemaClient, name string) error {
		_, err := c.Acquire(ctx, &semav1.AcquireRequest{Name: name, Owner: "o", Timeout: durationpb.New(time.Minute)})
		return err
	},
	"Wait": func(ctx context.Context, c semav1.SemaClient, name string) error {
		_, err := wire.ReceiveWait(c, ctx, &semav1.WaitRequest{Name: name, Owner: "o", Timeout: durationpb.New(time.Minute),
			Attempt: &semav1.Attempt{Client: bytes.Repeat([]byte{7}, 16), Seq: 1}}, func(*semav1.WaitResponse) error { return errQueued })
		return err
	},
	"Touch": func(ctx context.Context, c semav1.SemaClient, name string) error {
		_, err := c.Touch(ctx, &semav1.TouchRequest{Name: name, Token: 1})
		return err
	},
	"TouchAll": func(ctx context.Context, c semav1.SemaClient, name string) error {
		resp, err := c.TouchAll(ctx, &semav1.TouchAllRequest{Holds: []*semav1.Hold{{Name: name, Token: 1}}})
		if err == nil && resp.GetOutcomes()[0].GetError() == semav1.ErrorCode_DENIED {
			return wire.ErrorToStatus(sema.ErrDenied)
		}
		return err
	},
	"Release": func(ctx context.Context, c semav1.SemaClient, name string) error {
		_, err := c.Release(ctx, &semav1.ReleaseRequest{Name: name, Token: 1})
		return err
	},
	"ForceRelease": func(ctx context.Context, c semav1.SemaClient, name string) error {
		_, err := c.ForceRelease(ctx, &semav1.ForceReleaseRequest{Name: name, Token: 1})
		return err
	},
	"Get": func(ctx context.Context, c semav1.SemaClient, name string) error {
		_, err := c.Get(ctx, &semav1.GetRequest{Name: name})
		return err
	},
	"List": func(ctx context.Context, c semav1.SemaClient, name string) error {
		_, err := c.List(ctx, &semav1.ListRequest{Prefix: name})
		return err
	},
	"Status": func(ctx context.Context, c semav1.SemaClient, _ string) error {
		_, err := c.Status(ctx, &semav1.StatusRequest{})
		return err
	},
	"Join": func(ctx context.Context, c semav1.SemaClient, _ string) error {
		_, err := c.Join(ctx, &semav1.JoinRequest{Id: "n4", RaftAddr: "h:1"})
		return err
	},
	"FindMember": func(ctx context.Context, c semav1.SemaClient, _ string) error {
		_, err := c.FindMember(ctx, &semav1.FindMemberRequest{Id: "n4"})
		return err
	},
	"Remove": func(ctx context.Context, c semav1.SemaClient, _ string) error {
		_, err := c.Remove(ctx, &semav1.RemoveRequest{Id: "n4"})
		return err
	},
	"TransferLeadership": func(ctx context.Context, c semav1.SemaClient, _ string) error {
		_, err := c.TransferLeadership(ctx, &semav1.TransferLeadershipRequest{})
		return err
	},
}

// The test makes every call over TLS with each kind of valid and invalid credentials.
func TestPermissionsOfEachCredential(t *testing.T) {
	testutil.Slow(t)
	virtual(t, func(t *testing.T) {
		g := serveSecured(t, true, nil)
		billing := g.certificate("client", "billing.example.com")
		other := g.certificate("client")
		callers := map[string]semav1.SemaClient{
			"billing":                     semav1.NewSemaClient(g.connect("", &billing)),
			"shipping":                    g.client(shipping),
			"operator":                    g.client(operator),
			"unknown certificate":         semav1.NewSemaClient(g.connect("", &other)),
			"unknown token":               g.client(unknownToken),
			"bad token, good certificate": semav1.NewSemaClient(g.connect(unknownToken, &billing)),
			"no credentials":              g.client(""),
		}
		all := func(who, name string) map[string]codes.Code {
			want := map[string]codes.Code{}
			for method := range namedCalls {
				want[method] = codes.Unauthenticated
			}
			may := func(allowed string) {
				for method := range namedCalls {
					want[method] = codes.PermissionDenied
					if strings.Contains(" "+allowed+" ", " "+method+" ") {
						want[method] = codes.OK
					}
				}
			}
			const acquire = "Acquire Wait Touch TouchAll Release "
			switch who + " " + name {
			case "billing billing/1", "shipping shipping/1":
				may(acquire + "Get List Status")
			case "billing shipping/1", "shipping billing/1":
				may("Status")
			case "operator billing/1", "operator shipping/1":
				may("ForceRelease Get List Status Join FindMember Remove TransferLeadership")
			}
			return want
		}
		for who, client := range callers {
			for _, name := range []string{"billing/1", "shipping/1"} {
				for method, want := range all(who, name) {
					err := namedCalls[method](testContext(t), client, name)
					got := status.Code(err)
					if want == codes.OK && got != codes.PermissionDenied && got != codes.Unauthenticated {
						continue // other tests check the result
					}
					if got != want {
						t.Errorf("%s, %s on %s: %v, want %v", who, method, name, err, want)
					}
				}
			}
		}
		conn := g.connect("", nil)
		if _, err := healthv1.NewHealthClient(conn).Check(testContext(t), &healthv1.HealthCheckRequest{}); err != nil {
			t.Errorf("unauthenticated health check: %v", err)
		}
	})
}

// A denial is the same for held and free names, and the request does not reach the backend.
func TestDenialRevealsNothing(t *testing.T) {
	testutil.Slow(t)
	virtual(t, func(t *testing.T) {
		g := serveSecured(t, true, nil)
		if _, err := g.Acquire(t.Context(), wire.AcquireRequest{Name: "billing/h", Owner: "o", Timeout: time.Minute}); err != nil {
			t.Fatal(err)
		}
		before := len(g.Requests())
		for _, token := range []access.Token{shipping, unknownToken, ""} {
			client := g.client(token)
			for method, call := range namedCalls {
				authenticatedTouchAll := method == "TouchAll" && token == shipping
				if method == "Status" || method == "List" || authenticatedTouchAll {
					continue
				}
				held := call(testContext(t), client, "billing/h")
				free := call(testContext(t), client, "billing/f")
				h := status.Convert(held)
				f := status.Convert(free)
				if h.Code() != f.Code() || strings.ReplaceAll(h.Message(), "billing/h", "billing/f") != f.Message() || len(h.Details()) != 1 {
					t.Errorf("%s: got %v for a held name and %v for a free one, want the same denial", method, held, free)
				}
				var err error = wire.ErrorFromStatus(held)
				notDenied := token == shipping && (!errors.Is(err, sema.ErrDenied) || !strings.Contains(err.Error(), "lacks the right"))
				notUnauthenticated := token != shipping && !errors.Is(err, sema.ErrUnauthenticated)
				if notDenied || notUnauthenticated {
					t.Errorf("%s: %v", method, err)
				}
			}
		}
		if got := g.Requests()[before:]; len(got) > 0 {
			t.Errorf("the backend received %v, want nothing", got)
		}
	})
}

// The backend receives only the prefixes that the caller may read, whatever the request contains.
func TestListIsLimitedToReadablePrefixes(t *testing.T) {
	testutil.Slow(t)
	virtual(t, func(t *testing.T) {
		g := serveSecured(t, true, nil)
		for _, tc := range []struct {
			prefix string
			within []string
			want   string // the prefixes that reach the backend; "" if the call is denied, "?" if it is invalid
		}{
			{"", nil, "public shipping/"},
			{"p", nil, "public"},
			{"shipping/x", nil, "shipping/x"},
			{"billing/", nil, ""},
			{"", []string{"billing/", "shipping/eu"}, "shipping/eu"},
			{"", []string{"a", "billing/"}, ""},
			{"", []string{"z", "s"}, "?"}, // not sorted
		} {
			before := len(g.Requests())
			_, err := g.client(shipping).List(testContext(t), &semav1.ListRequest{Prefix: tc.prefix, Within: tc.within})
			got := g.Requests()[before:]
			switch {
			case tc.want == "?" && status.Code(err) == codes.InvalidArgument && len(got) == 0:
			case tc.want == "" && status.Code(err) == codes.PermissionDenied && len(got) == 0:
			case tc.want != "" && err == nil && len(got) == 1 && strings.Join(got[0].(sema.ListRequest).Within, " ") == tc.want:
			default:
				t.Errorf("list %q within %q: the backend received %v, error %v; want %q", tc.prefix, tc.within, got, err, tc.want)
			}
		}
	})
}

// Each call on a multiplexed stream is authorized separately. A denial does not affect the other calls.
func TestExchangeAuthorizesEachCall(t *testing.T) {
	virtual(t, func(t *testing.T) {
		g := serveSecured(t, true, nil)
		k := openTestExchange(t, testContext(t), g.client(shipping))
		get := func(id uint64, name string) *semav1.Call {
			return &semav1.Call{Id: id, Request: &semav1.Call_Acquire{Acquire: &semav1.AcquireRequest{Name: name, Owner: "o", Timeout: durationpb.New(time.Minute)}}}
		}
		k.send(get(1, "billing/1"))
		k.expectError(1, codes.PermissionDenied)
		k.send(get(2, "shipping/1"))
		if a := k.response(2); a.GetAcquire().GetInfo().GetStatus() != semav1.Status_ACQUIRED {
			t.Errorf("unexpected response %v", a)
		}
		if got := g.Requests(); len(got) != 1 || got[0].(wire.AcquireRequest).Account.Identity != "shipping" {
			t.Errorf("the backend received %v", got)
		}
		// New rules apply to open streams.
		g.reload(strings.ReplaceAll(rules, `"shipping/"`, `"billing/"`))
		k.send(get(3, "shipping/1"))
		k.expectError(3, codes.PermissionDenied)
		k.send(get(4, "billing/1"))
		k.response(4)
		// A stream ends when its identity is removed.
		g.reload(strings.ReplaceAll(rules, shipping.Hash().String(), unknownToken.Hash().String()))
		if _, err := k.stream.Recv(); status.Code(err) != codes.Unauthenticated || len(status.Convert(err).Details()) != 0 {
			t.Errorf("the stream ended with %v, want Unauthenticated without details, because calls may be pending", err)
		}
		if _, err := g.client(unknownToken).Status(testContext(t), &semav1.StatusRequest{}); err != nil {
			t.Errorf("the new token: %v", err)
		}
	})
}

// A wait ends when its permission is revoked, both as a separate gRPC call and on a multiplexed stream.
func TestWaitEndsWhenPermissionIsRevoked(t *testing.T) {
	virtual(t, func(t *testing.T) {
		g := serveSecured(t, true, nil)
		if _, err := g.Acquire(t.Context(), wire.AcquireRequest{Name: "shipping/1", Owner: "o", Timeout: time.Minute}); err != nil {
			t.Fatal(err)
		}
		c := g.client(shipping)
		m := &semav1.WaitRequest{Name: "shipping/1", Owner: "o", Timeout: durationpb.New(time.Minute), Attempt: &semav1.Attempt{Client: bytes.Repeat([]byte{7}, 16), Seq: 1}}
		queued := make(chan struct{}, 2)
		ended := make(chan error, 1)
		go func() {
			_, err := wire.ReceiveWait(c, testContext(t), m, func(*semav1.WaitResponse) error { queued <- struct{}{}; return nil })
			ended <- err
		}()
		testutil.Receive(t, "a queue position", queued)
		k := openTestExchange(t, testContext(t), c)
		k.send(&semav1.Call{Id: 1, Request: &semav1.Call_Wait{Wait: &semav1.WaitRequest{Name: "shipping/1", Owner: "o", Timeout: m.Timeout,
			Attempt: &semav1.Attempt{Client: bytes.Repeat([]byte{8}, 16), Seq: 1}}}})
		k.response(1)
		g.reload(strings.ReplaceAll(rules, `"shipping/"`, `"else/"`))
		if err := testutil.Receive(t, "the wait to end", ended); err == nil {
			t.Error("the lock was granted after the permission was revoked")
		}
		if a := k.response(1); len(a.GetError()) == 0 {
			t.Errorf("multiplexed wait: got %v, want an error", a)
		}
	})
}

// A denied renewal does not prevent the other renewals of a TouchAll.
func TestTouchAllAuthorizesEachLock(t *testing.T) {
	virtual(t, func(t *testing.T) {
		g := serveSecured(t, true, nil)
		info, err := g.Acquire(t.Context(), wire.AcquireRequest{Name: "shipping/1", Owner: "o", Timeout: time.Minute})
		if err != nil {
			t.Fatal(err)
		}
		resp, err := g.client(shipping).TouchAll(testContext(t), &semav1.TouchAllRequest{Holds: []*semav1.Hold{
			{Name: "billing/1", Token: 1}, {Name: "shipping/1", Token: info.Token}, {Name: "billing/2", Token: 2}, {Name: "shipping/2", Token: 3}}})
		if err != nil {
			t.Fatal(err)
		}
		for i, want := range []semav1.ErrorCode{semav1.ErrorCode_DENIED, 0, semav1.ErrorCode_DENIED, semav1.ErrorCode_NOT_HELD} {
			if got := resp.GetOutcomes()[i].GetError(); got != want {
				t.Errorf("lock %d: got %v, want %v", i, got, want)
			}
		}
	})
}

// Tokens require TLS, unless the connection is local or InsecureTokens is set.
func TestTokensNeedTLS(t *testing.T) {
	virtual(t, func(t *testing.T) {
		for name, tc := range map[string]struct {
			remote, insecure bool
			want             codes.Code
		}{
			"loopback":                   {false, false, codes.OK},
			"remote":                     {true, false, codes.Unauthenticated},
			"remote with InsecureTokens": {true, true, codes.OK},
		} {
			g := serveSecured(t, false, func(c *transport.ServerConfig) { c.InsecureTokens = tc.insecure })
			if tc.remote {
				lis := listenRemotely(t)
				g.addr = lis.Addr().String()
				runServer(t, g.server, lis)
			}
			_, err := g.client(shipping).Status(testContext(t), &semav1.StatusRequest{})
			if status.Code(err) != tc.want {
				t.Errorf("%s: %v, want %v", name, err, tc.want)
			}
		}
	})
}

// A call is charged to its caller's account, even if it is forwarded. A client cannot claim another
// account.
func TestAccountIsForwardedButCannotBeClaimed(t *testing.T) {
	testutil.Slow(t)
	virtual(t, func(t *testing.T) {
		leader := &fakenode.Node{}
		claim := metadata.AppendToOutgoingContext(testContext(t), "sema-account-bin", wire.EncodeAccount(&wire.Account{Identity: "billing"}))
		last := func(n *fakenode.Node) *wire.Account {
			all := n.Requests()
			return accountOf(all[len(all)-1])
		}
		acquire := &semav1.AcquireRequest{Name: "shipping/1", Owner: "o", Timeout: durationpb.New(time.Minute)}
		open := serveBackend(t, "open", leader, nil, nil) // a node without access control
		if _, err := open.client.Acquire(claim, acquire); err != nil {
			t.Fatal(err)
		}
		if a := last(leader); a != nil {
			t.Errorf("a client claimed the account of %v", a)
		}

		leaderInfo := serveLeader(t, leader)
		g := serveSecured(t, true, func(c *transport.ServerConfig) { c.Peers = newPeers(t) })
		g.Intercept(func(context.Context, any, func() error) error {
			return &sema.NotLeaderError{Leader: leaderInfo}
		})
		want := wire.Account{Identity: "shipping", Holds: 7, Tickets: 3, AllHolds: 50}
		if _, err := g.client(shipping).Acquire(claim, acquire); err != nil || *last(leader) != want {
			t.Errorf("forwarded Acquire: got %+v, %v, want %+v", last(leader), err, want)
		}
		for _, method := range []string{"Touch", "TouchAll", "Release"} {
			_ = namedCalls[method](claim, g.client(shipping), "shipping/"+method) // the result does not matter
			if a := last(leader); a == nil || *a != want {
				t.Errorf("forwarded %s: got %+v, want %+v", method, a, want)
			}
		}
		k := openTestExchange(t, claim, g.client(shipping))
		k.send(&semav1.Call{Id: 1, Request: &semav1.Call_Acquire{Acquire: acquire}})
		if k.response(1); *last(leader) != want {
			t.Errorf("multiplexed Acquire: got %+v, want %+v", last(leader), want)
		}
		k.send(&semav1.Call{Id: 2, Request: &semav1.Call_Release{Release: &semav1.ReleaseRequest{Name: "shipping/1", Token: 1}}})
		if k.response(2); last(leader) == nil || *last(leader) != want {
			t.Errorf("multiplexed Release: got %+v, want %+v", last(leader), want)
		}
	})
}

// serveLeader starts the peer server of a leader with the ID n2.
func serveLeader(t *testing.T, leader wire.Backend) sema.Leader {
	lis := listen(t)
	runServer(t, transport.NewServer(transport.ServerConfig{NodeID: "n2", Backend: leader, FromNodes: true}), lis)
	return sema.Leader{ID: "n2", RaftAddr: lis.Addr().String()}
}

// accountOf returns the account of a backend request, or nil.
func accountOf(req any) *wire.Account {
	switch req := req.(type) {
	case wire.AcquireRequest:
		return req.Account
	case wire.TouchRequest:
		return req.Account
	case wire.TouchAllRequest:
		return req.Account
	case wire.ReleaseRequest:
		return req.Account
	}
	return nil
}

// A forced release and a denial are each logged, with the identity and the address.
func TestAuditLogRecordsAdminCallsAndDenials(t *testing.T) {
	testutil.Slow(t)
	virtual(t, func(t *testing.T) {
		g := serveSecured(t, true, nil)
		info, err := g.Acquire(t.Context(), wire.AcquireRequest{Name: "shipping/1", Owner: "the owner", Timeout: time.Minute})
		if err != nil {
			t.Fatal(err)
		}
		ctx := testContext(t)
		if _, err := g.client(operator).ForceRelease(ctx, &semav1.ForceReleaseRequest{Name: "shipping/1", Token: info.Token}); err != nil {
			t.Fatal(err)
		}
		if _, err := g.client(operator).Remove(ctx, &semav1.RemoveRequest{Id: "n4"}); err != nil {
			t.Fatal(err)
		}
		_, _ = g.client(operator).ForceRelease(ctx, &semav1.ForceReleaseRequest{Name: "shipping/2", Token: 1}) // fails, because the lock is free
		denied := g.client(shipping)
		for range 100 {
			_ = namedCalls["Get"](ctx, denied, "billing/1")
		}
		for _, want := range []string{
			`audit: hold ended by force: identity=operator from=127.0.0.1:`, `name=shipping/1`, `owner="the owner"`,
			`audit: member removed: identity=operator from=127.0.0.1:`, `member=n4`,
			`audit: hold ended by force failed: identity=operator`,
			`audit: denied: identity=shipping from=127.0.0.1:`, `method=/sema.v1.Sema/Get`, `billing/1`,
		} {
			if !strings.Contains(g.log.String(), want) {
				t.Errorf("the log does not contain %s", want)
			}
		}
		if n := strings.Count(g.log.String(), "audit: denied"); n != 1 {
			t.Errorf("got %d log lines for 100 denials, want 1", n)
		}
		for _, token := range []access.Token{shipping, operator} {
			if strings.Contains(g.log.String(), string(token)) {
				t.Error("a token is in the log")
			}
		}
	})
}

// New rules apply to every call that starts after the reload has returned. A call that both versions
// allow is never denied.
func TestRulesChangeUnderLoad(t *testing.T) {
	testutil.Slow(t)
	g := serveSecured(t, true, nil)
	ctx, cancel := context.WithCancel(testContext(t))
	var wg sync.WaitGroup
	for range 4 {
		client := g.client(shipping)
		wg.Go(func() {
			for ctx.Err() == nil {
				if err := namedCalls["Get"](ctx, client, "public"); status.Code(err) == codes.PermissionDenied || status.Code(err) == codes.Unauthenticated {
					t.Errorf("got %v for a call that both versions of the rules allow", err)
				}
			}
		})
	}
	probe := g.client(shipping)
	for i := range testutil.Scale(10, 40) {
		text := rules
		want := codes.PermissionDenied
		if i%2 == 0 {
			text = strings.ReplaceAll(rules, `"shipping/"`, `"billing/"`)
			want = codes.NotFound
		}
		g.reload(text)
		if err := namedCalls["Get"](ctx, probe, "billing/1"); status.Code(err) != want {
			t.Errorf("after reload %d: %v, want %v", i, err, want)
		}
	}
	cancel()
	wg.Wait()
}

// An identity that exceeds its burst gets an error with a retry delay. Other identities are not
// affected.
func TestRateLimitRejectsExcessRequests(t *testing.T) {
	virtual(t, func(t *testing.T) {
		g := serveSecured(t, true, nil)
		client := g.client(limited)
		rejected := 0
		for range 10 {
			err := wire.ErrorFromStatus(namedCalls["Get"](testContext(t), client, "a"))
			if limit, ok := errors.AsType[*sema.LimitError](err); ok && limit.RetryAfter > 0 && limit.RetryAfter <= time.Second {
				rejected++
			} else if !errors.Is(err, sema.ErrNotFound) {
				t.Error(err)
			}
		}
		if rejected != 5 {
			t.Errorf("%d of 10 requests were rejected, want 5", rejected)
		}
		if err := namedCalls["Get"](testContext(t), g.client(operator), "a"); status.Code(err) != codes.NotFound {
			t.Error(err)
		}
	})
}

// The rate limit never rejects renewals and releases, so that clients keep their locks. They still
// count toward the rate, which delays other calls.
func TestRateLimitAllowsRenewalsAndReleases(t *testing.T) {
	virtual(t, func(t *testing.T) {
		g := serveSecured(t, true, nil)
		g.reload(strings.Replace(rules, `names: [""], rights: [read]}`, `names: [""], rights: [read, acquire]}`, 1))
		c := g.client(limited)
		ctx := testContext(t)
		r, err := c.Acquire(ctx, &semav1.AcquireRequest{Name: "x", Owner: "o", Timeout: durationpb.New(time.Minute)})
		if err != nil {
			t.Fatal(err)
		}
		token := r.GetInfo().GetToken()
		for status.Code(err) != codes.ResourceExhausted {
			err = namedCalls["Get"](ctx, c, "x")
		}
		k := openTestExchange(t, ctx, c)
		k.send(&semav1.Call{Id: 1, Request: &semav1.Call_Touch{Touch: &semav1.TouchRequest{Name: "x", Token: token}}})
		if a := k.response(1); a.GetTouch().GetInfo().GetToken() != token {
			t.Errorf("multiplexed Touch: %v", a)
		}
		if _, err := c.Touch(ctx, &semav1.TouchRequest{Name: "x", Token: token}); err != nil {
			t.Errorf("Touch: %v", err)
		}
		if m, err := c.TouchAll(ctx, &semav1.TouchAllRequest{Holds: []*semav1.Hold{{Name: "x", Token: token}}}); err != nil || m.GetOutcomes()[0].GetError() != 0 {
			t.Errorf("TouchAll: %v, %v", m, err)
		}
		if m, err := c.Release(ctx, &semav1.ReleaseRequest{Name: "x", Token: token}); err != nil || !m.GetReleased() {
			t.Errorf("Release: %v, %v", m, err)
		}
		var limit *sema.LimitError
		if err := wire.ErrorFromStatus(namedCalls["Get"](ctx, c, "x")); !errors.As(err, &limit) || limit.RetryAfter < 2*time.Second {
			t.Errorf("Get: got %v, want a retry delay that covers the four earlier calls", err)
		}
	})
}

// An oversized TouchAll is authenticated before it is validated.
func TestOversizedTouchAllIsAuthenticatedFirst(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	virtual(t, func(t *testing.T) {
		g := serveSecured(t, true, nil)
		m := &semav1.TouchAllRequest{Holds: make([]*semav1.Hold, wire.MaxTouches+1)}
		for i := range m.Holds {
			m.Holds[i] = &semav1.Hold{Name: "s"}
		}
		for token, want := range map[access.Token]codes.Code{unknownToken: codes.Unauthenticated, shipping: codes.InvalidArgument} {
			if _, err := g.client(token).TouchAll(testContext(t), m); status.Code(err) != want {
				t.Errorf("%v, want %v", err, want)
			}
		}
		if all := g.Requests(); len(all) > 0 {
			t.Errorf("the backend received %d requests", len(all))
		}
	})
}

// A call is charged to the account that authorized it, even if the identity is removed before the call
// executes. Otherwise the call would have no account and bypass all quotas.
func TestAccountIsFixedAtAuthorization(t *testing.T) {
	testutil.Slow(t)
	virtual(t, func(t *testing.T) {
		leader := &fakenode.Node{}
		leaderInfo := serveLeader(t, leader)
		g := serveSecured(t, true, func(c *transport.ServerConfig) { c.Peers = newPeers(t) })
		g.Intercept(func(context.Context, any, func() error) error {
			g.reload(strings.ReplaceAll(rules, shipping.Hash().String(), unknownToken.Hash().String())) // between authorization and execution
			return &sema.NotLeaderError{Leader: leaderInfo}
		})
		for _, method := range []string{"Acquire", "Touch", "Release"} {
			g.reload(rules)
			before := len(leader.Requests())
			_ = namedCalls[method](testContext(t), g.client(shipping), "shipping/1")
			if all := leader.Requests()[before:]; len(all) != 1 || accountOf(all[0]) == nil || accountOf(all[0]).Identity != "shipping" {
				t.Errorf("%s: the leader received %+v", method, all)
			}
		}
	})
}

func FuzzDecodeAccount(tf *testing.F) {
	f := fuzz.New(tf, 20_000)
	f.Add(wire.EncodeAccount(&wire.Account{Identity: "billing", Holds: 1, Tickets: 2, AllHolds: 3, AllNames: 1<<32 - 1}))
	f.Add("")
	f.Add(strings.Repeat("\x00", 17))
	f.Fuzz(func(t *testing.T, value string) {
		if a := wire.DecodeAccount(value); a != nil && wire.EncodeAccount(a) != value {
			t.Errorf("%q became %+v", value, a)
		}
	})
}
