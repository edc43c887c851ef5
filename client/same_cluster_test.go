package client_test

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/client/rpcclient"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
	"github.com/semanode/sema/transport"
)

// clusterNode is a testNode whose cluster ID can change.
type clusterNode struct {
	testNode
	id         atomic.Value
	idRequests atomic.Int64
}

func (m *clusterNode) ClusterID() string {
	m.idRequests.Add(1)
	return m.id.Load().(string)
}

// Save is intercepted like any other call.
func (m *clusterNode) Save(ctx context.Context, _ sema.SaveRequest, _ io.Writer) error {
	_, err := m.List(ctx, sema.ListRequest{})
	return err
}

// hintScene has a client whose only endpoint names the address of hinted as the leader's. Both start in the cluster "home".
type hintScene struct {
	*testing.T
	forwards         bool
	client           *client.Client
	log              testutil.Buffer
	endpoint, hinted *clusterNode
	failIDRequest    atomic.Bool
	deniesID         sync.Map // the addresses that deny requests for their ID
}

// forHintScenes runs a test for each way in which a client can receive and follow a hint.
func forHintScenes(t *testing.T, test func(*hintScene)) {
	for _, forwards := range []bool{true, false} {
		for _, unary := range []bool{true, false} {
			t.Run(fmt.Sprintf("forwards=%v,unary=%v", forwards, unary), virtual(func(t *testing.T) {
				s := &hintScene{T: t, forwards: forwards}
				var peers *rpcclient.Peers
				if forwards {
					peers = newPeers(t)
				}
				s.endpoint = s.serve("home", "127.0.0.1:0", peers)
				s.hinted = s.serve("home", "127.0.0.1:0", nil)
				s.endpoint.follow(serve(t, nil).addr, s.hinted.addr)
				s.client = dialWith(t, client.Config{Endpoints: []string{s.endpoint.addr}, Unary: unary, Logger: warningsTo(&s.log),
					DialOptions: []grpc.DialOption{grpc.WithUnaryInterceptor(s.intercept)}})
				test(s)
			}))
		}
	}
}

func (s *hintScene) serve(cluster, addr string, peers *rpcclient.Peers) *clusterNode {
	m := new(clusterNode)
	m.id.Store(cluster)
	cfg := transport.ServerConfig{NodeID: "test", Backend: m, Peers: peers}
	var err error
	if m.addr, m.kill, err = start(addr, cfg); err != nil {
		s.Fatal(err)
	}
	s.Cleanup(m.kill)
	return m
}

// replaceHinted starts a node of the given cluster at the hinted address.
func (s *hintScene) replaceHinted(cluster string) {
	s.hinted.kill()
	s.hinted = s.serve(cluster, s.hinted.addr, nil)
	time.Sleep(time.Second) // virtual
}

// restoreElsewhere gives the endpoint a new cluster ID, and makes the client return to it. Its stream to the old leader stays open.
func (s *hintScene) restoreElsewhere() {
	s.endpoint.id.Store("new")
	s.hinted.follow("", "")
	_, _ = s.client.Get(withTimeout(s, time.Second), "any")
	s.hinted.failNext()
}

// intercept delays each request for an ID, and fails it according to failIDRequest and deniesID.
func (s *hintScene) intercept(ctx context.Context, method string, req, resp any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker,
	opts ...grpc.CallOption) error {
	if method == semav1.Sema_Status_FullMethodName {
		time.Sleep(time.Millisecond) // virtual
		if s.failIDRequest.Swap(false) {
			return status.Error(codes.Unavailable, "connection reset")
		}
		if _, denies := s.deniesID.Load(strings.TrimPrefix(conn.Target(), "passthrough:///")); denies {
			return wire.ErrorToStatus(sema.ErrDenied)
		}
	}
	return invoke(ctx, method, req, resp, conn, opts...)
}

// work acquires locks for longer than the longest pause between two checks. It returns the number of requests that have
// arrived at the hinted address. No call may fail if the endpoint forwards it.
func (s *hintScene) work() (arrived int) {
	s.Helper()
	before := len(s.hinted.Requests())
	for range 10 {
		_, err := s.client.Acquire(withTimeout(s, time.Second), time.Now().Format(time.TimeOnly), "me", timeout)
		if err != nil && s.forwards {
			s.Fatalf("Acquire: %v", err)
		}
		time.Sleep(8 * time.Second) // virtual
	}
	return len(s.hinted.Requests()) - before
}

func (s *hintScene) expectMove() {
	s.Helper()
	if s.work() == 0 {
		s.Fatalf("the client does not use the leader of its own cluster; log: %s", &s.log)
	}
}

func (s *hintScene) expectStay() {
	s.Helper()
	if arrived := s.work(); arrived > 0 {
		s.Fatalf("%d calls arrived in the cluster %q", arrived, s.hinted.id.Load())
	}
}

func (s *hintScene) expectOneWarning(cause string) {
	s.Helper()
	if log := s.log.String(); strings.Count(log, "advertised address") != 1 || !strings.Contains(log, cause) {
		s.Errorf("log = %q, want one warning with %q", log, cause)
	}
}

func TestHintsStayInTheCluster(t *testing.T) {
	for name, test := range map[string]func(*hintScene){
		"same": func(s *hintScene) {
			s.expectMove()
			if a, b := s.endpoint.idRequests.Load(), s.hinted.idRequests.Load(); a != 1 || b != 1 {
				s.Errorf("the endpoint got %d requests for its ID and the leader %d, want 1 each", a, b)
			}
		},
		"foreign": func(s *hintScene) {
			s.hinted.id.Store("other")
			s.expectStay()
			s.expectOneWarning("another cluster")
			if requests := s.endpoint.idRequests.Load(); requests > 7 {
				s.Errorf("the endpoint got %d requests for its ID, want growing pauses", requests)
			}
		},
		"unreachable": func(s *hintScene) {
			s.hinted.kill()
			s.expectStay()
			if requests := s.endpoint.idRequests.Load(); requests > 0 || s.log.String() != "" {
				s.Errorf("got %d requests for the ID and the log %q, want neither", requests, &s.log)
			}
		},
		"starting": func(s *hintScene) {
			s.endpoint.id.Store("")
			s.hinted.id.Store("")
			s.expectStay()
			s.hinted.id.Store("home")
			s.expectStay()
			s.expectOneWarning("no cluster yet")
			s.endpoint.id.Store("home")
			s.expectMove()
		},
		"reconnect": func(s *hintScene) {
			s.expectMove()
			s.replaceHinted("other")
			s.expectStay()
			s.replaceHinted("home")
			s.expectMove()
		},
		"reconnect without the endpoint": func(s *hintScene) {
			s.expectMove()
			s.endpoint.kill()
			s.replaceHinted("home")
			s.expectMove()
		},
		"restored or re-created in place": func(s *hintScene) {
			s.expectMove()
			s.endpoint.id.Store("new")
			s.replaceHinted("new")
			s.expectMove()
			if log := s.log.String(); log != "" {
				s.Errorf("got a false warning: %s", log)
			}
		},
		"restored elsewhere": func(s *hintScene) {
			s.expectMove()
			s.restoreElsewhere()
			s.expectStay()
		},
		"restored elsewhere, and one request for the ID fails": func(s *hintScene) {
			s.expectMove()
			s.failIDRequest.Store(true)
			s.restoreElsewhere()
			s.expectStay()
		},
		"stale reads during the check": func(s *hintScene) {
			leader := sema.Leader{ID: "leader", RaftAddr: serve(s, nil).addr, GRPCAddr: s.hinted.addr}
			s.endpoint.Intercept(func(_ context.Context, req any, apply func() error) error {
				if _, isList := req.(sema.ListRequest); isList {
					return apply()
				}
				return &sema.NotLeaderError{Leader: leader}
			})
			for i := range 3 {
				mustAcquire(s.T, s.client, fmt.Sprint(i))
				if _, err := s.client.List(s.Context(), sema.ListRequest{Stale: true}); err != nil {
					s.Fatal(err)
				}
				time.Sleep(time.Second) // virtual
			}
			if len(s.hinted.acquires()) == 0 {
				s.Error("the client has not moved to the leader")
			}
		},
	} {
		t.Run(name, func(t *testing.T) { forHintScenes(t, test) })
	}
}

func TestHintIsNotFollowedIfClusterIDIsDenied(t *testing.T) {
	for name, deny := range map[string]struct{ endpoint, hinted bool }{
		"by the endpoint": {endpoint: true},
		"by the leader":   {hinted: true},
		"by both":         {endpoint: true, hinted: true},
	} {
		t.Run(name, func(t *testing.T) {
			forHintScenes(t, func(s *hintScene) {
				if deny.endpoint {
					s.deniesID.Store(s.endpoint.addr, true)
				}
				if deny.hinted {
					s.deniesID.Store(s.hinted.addr, true)
				}
				s.expectStay()
				s.expectOneWarning(sema.ErrDenied.Error())
			})
		})
	}
}

func TestNoKindOfCallReachesAnotherCluster(t *testing.T) {
	for name, call := range map[string]func(context.Context, *client.Client){
		"wait":    func(ctx context.Context, c *client.Client) { _, _ = c.AcquireWait(ctx, "a", "me", timeout, nil) },
		"release": func(ctx context.Context, c *client.Client) { _, _ = c.ReleaseToken(ctx, "a", 1) },
		"list":    func(ctx context.Context, c *client.Client) { _, _ = c.List(ctx, sema.ListRequest{}) },
		"backup":  func(ctx context.Context, c *client.Client) { _ = c.Save(ctx, sema.SaveRequest{}, io.Discard) },
		"renewal": func(context.Context, *client.Client) { time.Sleep(timeout / 2) }, // virtual
		"status": func(ctx context.Context, c *client.Client) {
			_, _ = c.Backend().Status(ctx, wire.StatusRequest{NodeOnly: true})
			_, _ = c.Status(ctx)
		},
		"watch": func(ctx context.Context, c *client.Client) {
			for range c.Watch(ctx, "") {
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			forHintScenes(t, func(s *hintScene) {
				s.expectMove()
				lock(s.T, s.client, "held", client.LockOptions{})
				s.endpoint.kill()
				for _, cluster := range []string{"home", "other"} {
					s.replaceHinted(cluster)
					if name == "renewal" && cluster == "home" {
						continue // the new node would not have the lock
					}
					call(withTimeout(s, time.Second), s.client)
					if arrived := s.hinted.Requests(); (len(arrived) > 0) != (cluster == "home") {
						s.Errorf("the cluster %q got the requests %+v", cluster, arrived)
					}
				}
			})
		})
	}
}

func TestConfiguredEndpointsAreNotChecked(t *testing.T) {
	forHintScenes(t, func(s *hintScene) {
		s.client = dial(s, s.endpoint.addr, s.hinted.addr)
		s.expectMove()
		if requests := s.endpoint.idRequests.Load() + s.hinted.idRequests.Load(); requests > 0 {
			s.Errorf("got %d requests for the ID, want none", requests)
		}
	})
}

func anyToken() (string, error) { return "token", nil }

func TestUncheckedAddressGetsNoToken(t *testing.T) {
	forHintScenes(t, func(s *hintScene) {
		s.hinted.kill()
		listener, _, err := listen(s.hinted.addr)
		testutil.Must(s, err)
		var methods sync.Map
		foreign := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
			method, _ := grpc.MethodFromServerStream(stream)
			methods.Store(method, true)
			if len(metadata.ValueFromIncomingContext(stream.Context(), "authorization")) > 0 {
				s.Errorf("%s carried the access token", method)
			}
			<-stream.Context().Done() // a silent server also gets probes
			return stream.Context().Err()
		}))
		go func() { _ = foreign.Serve(listener) }()
		s.Cleanup(foreign.Stop)

		s.client = dialWith(s, client.Config{Endpoints: []string{s.endpoint.addr}, TokenSource: anyToken})
		s.work()
		for _, method := range []string{semav1.Sema_Status_FullMethodName, "/grpc.health.v1.Health/Check"} {
			if _, ok := methods.Load(method); !ok {
				s.Errorf("the address got no call of %s", method)
			}
		}
	})
}

func TestClientWithTokenStaysAtLocalProxy(t *testing.T) {
	forHintScenes(t, func(s *hintScene) {
		s.hinted = s.serve("home", "example.com:0", nil)
		s.endpoint.follow(serve(s, nil).addr, s.hinted.addr)
		s.client = dialWith(s, client.Config{Endpoints: []string{s.endpoint.addr}, TokenSource: anyToken, Logger: warningsTo(&s.log)})
		s.expectStay()
		s.expectOneWarning("unencrypted connection")
	})
}

func TestClientWithTLSInDialOptionsFollowsHints(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		leader, roots, _ := serveTLS(t, "example.com:0")
		follower := new(testNode)
		follower.follow(leader, leader)
		serverTLS := &tls.Config{Certificates: []tls.Certificate{certificate}}
		endpoint, kill, err := start("127.0.0.1:0", transport.ServerConfig{Backend: follower, TLS: serverTLS})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(kill)
		option := grpc.WithTransportCredentials(credentials.NewTLS(&tls.Config{RootCAs: roots}))
		c := dialWith(t, client.Config{Endpoints: []string{endpoint}, TokenSource: anyToken, DialOptions: []grpc.DialOption{option}})
		mustAcquire(t, c, "job")
	})
}
