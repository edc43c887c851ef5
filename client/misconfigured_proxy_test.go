package client_test

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/wire/semav1"
)

// serveH2C serves HTTP/2 without TLS, as a proxy does, and returns the address.
func serveH2C(t *testing.T, handler http.HandlerFunc) string {
	t.Helper()
	lis, addr, err := listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: handler, Protocols: new(http.Protocols)}
	server.Protocols.SetUnencryptedHTTP2(true)
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(lis) })
	t.Cleanup(func() {
		_ = server.Close()
		serving.Wait()
	})
	return addr
}

func respondUnimplemented(message string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/grpc")
		w.Header().Set("Grpc-Status", "12")
		w.Header().Set("Grpc-Message", message)
	}
}

// callNewerMethods returns the errors of the calls that report a missing method as ErrUpgrading.
func callNewerMethods(ctx context.Context, c *client.Client) map[string]error {
	errs := map[string]error{}
	_, errs["CountHolds"] = c.CountHolds(ctx, "a")
	_, errs["History"] = c.History(ctx, sema.HistoryQuery{})
	_, errs["Revoke"] = c.Revoke(ctx, "a", 1, 0)
	return errs
}

func TestProxyErrorsDoNotMatchErrUpgrading(t *testing.T) {
	const releasedRejection = "gRPC requires HTTP/2: configure the client to offer only h2 in the TLS handshake (ALPN)"
	for name, tc := range map[string]struct {
		respond   http.HandlerFunc
		want      string
		upgrading bool
	}{
		"404":              {http.NotFound, "404 (Not Found)", false},
		"404 as gRPC code": {respondUnimplemented(""), "check any proxy", false},
		"HTTP1":            {respondUnimplemented(releasedRejection), releasedRejection, false},
		"old node":         {respondUnimplemented("unknown service"), "version", true},
	} {
		t.Run(name, func(t *testing.T) {
			runVirtual(t, func(t *testing.T) {
				ctx := withTimeout(t, time.Hour)
				c := dial(t, serveH2C(t, tc.respond))
				errs := callNewerMethods(ctx, c)
				if !tc.upgrading { // every supported node has watches
					errs["Watch"] = startWatch(ctx, t, c, "").end()
				}
				for method, err := range errs {
					if err == nil || !strings.Contains(err.Error(), tc.want) {
						t.Errorf("%s: got %v, want %q", method, err, tc.want)
					}
					if errors.Is(err, sema.ErrUpgrading) != tc.upgrading {
						t.Errorf("%s: got %v, want ErrUpgrading only from an old node", method, err)
					}
				}
				if ctx.Err() != nil {
					t.Error("a call did not give up")
				}
			})
		})
	}
}

// A removal without the member's name could remove a node that has rejoined.
func TestRemoveNodeStopsIfProxyRejectsLookup(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		proxy := serveH2C(t, func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == semav1.Sema_Remove_FullMethodName {
				t.Error("the client sent the removal")
			}
			http.NotFound(w, r)
		})
		if err := dial(t, proxy).RemoveNode(t.Context(), "n1", false); !errors.Is(err, sema.ErrNoLeader) {
			t.Errorf("got %v, want ErrNoLeader", err)
		}
	})
}
