package client_test

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"os"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/transport"
)

// parseView reads a view in the notation of tests/conformance/status.json.
func parseView(text string) sema.ClusterStatus {
	words := strings.Split(text, " ")
	st := sema.ClusterStatus{ClusterID: words[0]}
	for _, word := range words[1:] {
		f := append(strings.Split(strings.Replace(word, "=", "/", 1), "/"), "", "")
		term, _ := strconv.ParseUint(f[2], 10, 64)
		n := sema.NodeStatus{ID: f[0], State: f[1], Leader: f[1] == "leader", Term: term, Version: f[3]}
		if id, _, named := strings.Cut(f[0], "@"); named {
			n.ID = id
			n.Member = f[0]
		}
		if n.State == "unreachable" {
			n.Err = strings.ReplaceAll(cmp.Or(f[4], "gone"), "_", " ")
		} else {
			n.Warnings = f[4]
		}
		st.Nodes = append(st.Nodes, n)
	}
	return st
}

type viewNode struct {
	fakenode.Node
	view string
}

func (n *viewNode) Status(ctx context.Context, _ wire.StatusRequest) (sema.ClusterStatus, error) {
	switch n.view {
	case "hangs":
		<-ctx.Done()
		return sema.ClusterStatus{}, ctx.Err()
	case "denies":
		return sema.ClusterStatus{}, sema.ErrDenied
	}
	return parseView(n.view), nil
}

func serveView(t *testing.T, addr, view string) string {
	if view == "down" {
		return refusingAddr(t)
	}
	addr, kill, err := start(addr, transport.ServerConfig{NodeID: "test", Backend: &viewNode{view: view}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(kill)
	return addr
}

func TestStatusCombinesViews(t *testing.T) {
	text, err := os.ReadFile("../tests/conformance/status.json")
	if err != nil {
		t.Fatal(err)
	}
	var cases []struct {
		Name, Want      string
		Views, Warnings []string
	}
	if err := json.Unmarshal(text, &cases); err != nil {
		t.Fatal(err)
	}
	for _, tc := range cases {
		t.Run(tc.Name, func(t *testing.T) {
			runVirtual(t, func(t *testing.T) {
				var endpoints, queried, placeholders []string
				for i, view := range tc.Views {
					addr := serveView(t, "127.0.0.1:0", view)
					endpoints = append(endpoints, addr)
					placeholders = append(placeholders, "$"+strconv.Itoa(i), addr)
					if strings.Contains(view, "=") {
						queried = append(queried, addr)
					}
				}
				st, err := dialWith(t, client.Config{Endpoints: endpoints}).Status(withTimeout(t, time.Minute))
				if want := parseView(tc.Want); err != nil || st.ClusterID != want.ClusterID || !reflect.DeepEqual(st.Nodes, want.Nodes) {
					t.Fatalf("got %+v, %v, want %+v", st, err, want)
				}
				for i := range st.Nodes {
					st.Nodes[i].Version = "" // the cases omit upgrade warnings, which the other clients receive from a node
				}
				if !slices.EqualFunc(st.Warnings(), tc.Warnings, func(got, want string) bool {
					return strings.HasPrefix(got, strings.NewReplacer(placeholders...).Replace(want))
				}) {
					t.Errorf("got the warnings %q, want %q", st.Warnings(), tc.Warnings)
				}
				if !slices.Equal(st.Queried, queried) || st.OtherCluster != strings.HasPrefix(tc.Views[0], "B ") {
					t.Errorf("Queried is %v, want %v; OtherCluster is %v", st.Queried, queried, st.OtherCluster)
				}
			})
		})
	}
}

func TestStatusWaitsOneTryForSilentEndpoints(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		c := dialWith(t, client.Config{Endpoints: []string{silentAddr(t), silentAddr(t), serve(t, nil).addr}})
		began := time.Now()
		st, err := c.Status(withTimeout(t, time.Minute))
		if took := time.Since(began); err != nil || len(st.Disagreements) != 2 || took > client.DefaultTryTimeout+time.Second {
			t.Errorf("got %+v, %v after %v of virtual time", st, err, took)
		}
	})
}

func TestStatusQueriesEveryAddressOfAName(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		serveView(t, "127.0.0.2:7362", " n1=candidate/1")
		serveView(t, "127.0.0.3:7362", "A n2=leader/2")
		c := dialWith(t, client.Config{Endpoints: []string{"sema.test:7362"},
			LookupHost: func(context.Context, string) ([]string, error) { return []string{"127.0.0.2", "127.0.0.3"}, nil }})
		st, err := c.Status(withTimeout(t, time.Minute))
		if err != nil || !st.HasLeader() || len(st.Queried) < 2 {
			t.Errorf("got %+v, %v", st, err)
		}
	})
}

func TestStatusReportsWrongCAAtOnce(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		addr, _, _ := serveTLS(t, "127.0.0.1:0")
		c := dialWith(t, client.Config{Endpoints: []string{refusingAddr(t), addr}, TLS: &tls.Config{RootCAs: x509.NewCertPool()}})
		_, err := c.Status(withTimeout(t, time.Minute))
		if !errors.Is(err, sema.ErrNoLeader) || errors.Is(err, context.DeadlineExceeded) || strings.Contains(err.Error(), "no leader") ||
			!strings.Contains(err.Error(), "TLS handshake failed") || !strings.Contains(err.Error(), "not signed by a CA") {
			t.Errorf("got %v", err)
		}
	})
}

func TestCallReportsTLSErrorAmongOtherFailures(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		addr, _, _ := serveTLS(t, "127.0.0.1:0")
		endpoints := []string{refusingAddr(t), addr, silentAddr(t)}
		c := dialWith(t, client.Config{Endpoints: endpoints, TLS: &tls.Config{RootCAs: x509.NewCertPool()}})
		_, err := c.Acquire(withTimeout(t, 10*time.Second), "job", "alice", time.Minute)
		if err == nil || !strings.Contains(err.Error(), "not signed by a CA") {
			t.Errorf("got %v", err)
		}
	})
}
