package rediscmd

import (
	"errors"
	"fmt"
	"net/http"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/cmd/semanode/internal/output"
)

// healthHandler serves /metrics, /livez and /readyz. gateway returns nil while the gateway is starting.
// Liveness does not depend on the cluster, because restarting the gateway would not fix an outage.
func healthHandler(gateway func() *Gateway, metrics prometheus.Gatherer) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", cluster.NewHTTPHandler(func() *cluster.Node { return nil }, metrics))
	mux.HandleFunc("GET /livez", func(w http.ResponseWriter, _ *http.Request) { writeHealth(w, nil) })
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, r *http.Request) {
		err := errors.New("the gateway is starting")
		if g := gateway(); g != nil {
			err = g.ready(r.Context())
		}
		writeHealth(w, err)
	})
	return mux
}

func writeHealth(w http.ResponseWriter, err error) {
	w.Header().Set("Cache-Control", "no-store")
	if err != nil {
		http.Error(w, output.OneLine(err), http.StatusServiceUnavailable)
		return
	}
	fmt.Fprintln(w, "ok")
}
