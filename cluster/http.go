package cluster

import (
	"context"
	"net/http"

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
	return httpapi.New(httpapi.Config{Client: n.overHTTP, Caller: g.Caller, Stopping: stopping, Names: names, Page: shown, Logger: n.log})
}
