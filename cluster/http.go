package cluster

import (
	"context"
	"net/http"

	"github.com/semanode/sema/internal/httpapi"
	"github.com/semanode/sema/internal/webui"
	"github.com/semanode/sema/transport"
)

// httpHandler returns the handler for connections to the client port that do not use gRPC.
func (n *Node) httpHandler(g *transport.Gateway) http.Handler {
	names := append([]string{n.cfg.GRPCAdvertise, n.cfg.GRPCAddr, n.cfg.RaftAdvertise, n.cfg.RaftAddr}, n.cfg.AllowedHosts...)
	stopping, stop := context.WithCancel(context.Background())
	n.stopHTTPWaits = stop
	var ui http.Handler
	if n.cfg.Page {
		ui = webui.Handler()
	}
	backend := func(r *http.Request) httpapi.Backend { return g.Backend(r) }
	return httpapi.New(httpapi.Config{Backend: backend, Stopping: stopping, Names: names, Page: ui, Logger: n.log})
}
