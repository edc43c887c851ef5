package httpapi

import (
	_ "embed"
	"net/http"
	"strconv"
	"time"
)

// openAPIDocument describes the API. The tests check it against the routes and against every response they receive.
//
//go:embed openapi.json
var openAPIDocument []byte

func (a *api) openAPI(w http.ResponseWriter, _ *http.Request, _ *struct{}) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Content-Length", strconv.Itoa(len(openAPIDocument)))
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(responseTime)) // fails only in tests without a connection
	_, _ = w.Write(openAPIDocument)                                                  // fails only if the client is gone
}
