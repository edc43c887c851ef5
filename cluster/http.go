package cluster

import (
	"context"
	"net/http"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/httpapi"
	"github.com/semanode/sema/internal/page"
	"github.com/semanode/sema/transport"
	"github.com/semanode/sema/transport/semav1"
)

// gatewayServices are the services that callers over HTTP can use.
type gatewayServices struct {
	semav1.SemaClient
	semav1.WatcherClient
}

type clientBackend interface {
	transport.Backend
	ReleaseStrict(ctx context.Context, req transport.ReleaseRequest) (released bool, err error)
}

// gatewayBackend adapts the node's in-process client to [httpapi.Backend].
type gatewayBackend struct {
	clientBackend
	client   *client.Client
	identity string
}

func (b gatewayBackend) Identity() string { return b.identity }

func (b gatewayBackend) Release(ctx context.Context, req transport.ReleaseRequest) (released bool, err error) {
	return b.ReleaseStrict(ctx, req)
}

func (b gatewayBackend) Watch(ctx context.Context, req transport.WatchRequest, send func(transport.EncodedChange) error) error {
	for change, err := range b.client.Watch(ctx, req.Prefix) {
		if err == nil {
			err = send(transport.AppendChange(nil, change))
		}
		if err != nil {
			return err
		}
	}
	return sema.ErrClosed
}

// serveHTTP returns the handler for connections at the client port that do not speak gRPC.
func (n *Node) serveHTTP(g *transport.Gateway) http.Handler {
	n.overHTTP = client.NewLocal(gatewayServices{semav1.NewSemaClient(g), semav1.NewWatcherClient(g)}, n.log.Named("http"))
	names := append([]string{n.cfg.GRPCAdvertise, n.cfg.GRPCAddr, n.cfg.RaftAdvertise, n.cfg.RaftAddr}, n.cfg.AllowedHosts...)
	stopping, stop := context.WithCancel(context.Background())
	n.endWaitsOverHTTP = stop
	var shown http.Handler
	if n.cfg.Page {
		shown = page.Handler()
	}
	backend := func(r *http.Request) httpapi.Backend {
		return gatewayBackend{n.overHTTP.Backend().(clientBackend), n.overHTTP, g.Caller(r.Context())}
	}
	return httpapi.New(httpapi.Config{Backend: backend, Stopping: stopping, Names: names, Page: shown, Logger: n.log})
}
