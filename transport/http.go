package transport

import (
	"context"
	"fmt"
	"log"
	"net"
	"net/http"
	"runtime/debug"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/semanode/sema/internal/network/clientport"
)

const (
	maxHTTPHeaderBytes = 16 << 10
	httpHeaderTime     = 10 * time.Second // for the headers of a request
	httpIdleTime       = 2 * time.Minute  // between two requests of a connection
)

// httpServer serves the connections of the client port over which HTTP/1.1 is spoken.
type httpServer struct {
	http    http.Server
	gateway *Gateway
	handler http.Handler
	served  chan struct{}  // closed when Serve has returned
	conns   sync.WaitGroup // each has a goroutine of its own
}

// newHTTPServer returns a server that is serving already. Until there are connections, that is one goroutine.
func newHTTPServer(lis net.Listener, gateway *Gateway, handler http.Handler, logger hclog.Logger) *httpServer {
	if logger == nil {
		logger = hclog.NewNullLogger()
	}
	s := &httpServer{gateway: gateway, handler: handler, served: make(chan struct{})}
	s.http = http.Server{
		Handler: http.HandlerFunc(s.serve),
		ConnContext: func(ctx context.Context, conn net.Conn) context.Context {
			return context.WithValue(ctx, httpConnKey{}, conn)
		},
		ConnState:         s.count,
		Protocols:         new(http.Protocols),
		ReadHeaderTimeout: httpHeaderTime,
		IdleTimeout:       httpIdleTime,
		MaxHeaderBytes:    maxHTTPHeaderBytes,
		ErrorLog:          log.New(httpLog{logger.Named("http")}, "", 0),
	}
	s.http.Protocols.SetHTTP1(true)
	go func() { // ends with stop
		defer close(s.served)
		_ = s.http.Serve(lis) // it always returns an error: that it was closed
	}()
	return s
}

type httpConnKey struct{}

// count notes when the goroutine of a connection begins and ends.
func (s *httpServer) count(_ net.Conn, state http.ConnState) {
	switch state {
	case http.StateNew:
		s.conns.Add(1)
	case http.StateClosed, http.StateHijacked:
		s.conns.Done()
	}
}

// serve passes a request to the handler, with the sender in its context for the [Gateway].
func (s *httpServer) serve(w http.ResponseWriter, r *http.Request) {
	conn := r.Context().Value(httpConnKey{}).(*clientport.HTTPConn)
	conn.Requested()
	if strings.HasPrefix(r.Header.Get("Content-Type"), "application/grpc") {
		refuseGRPC(w)
		return
	}
	r = r.WithContext(s.gateway.withCaller(r, conn))
	r.TLS = conn.TLS()
	defer crashOnPanic()
	s.handler.ServeHTTP(w, r)
}

// crashOnPanic, when deferred, lets a panic end the process, as in a handler of gRPC. [http.Server] would go on, with
// whatever the request had locked.
func crashOnPanic() {
	switch fault := recover(); fault {
	case nil:
	case http.ErrAbortHandler: // a handler's way to break off an answer
		panic(fault)
	default:
		message := fmt.Sprintf("%v\n\n%s", fault, debug.Stack())
		go panic(message)
		select {}
	}
}

// refuseGRPC tells a client of gRPC why it cannot be served. One that takes its connections from a library for HTTP may
// offer HTTP/1.1 in the TLS handshake, and gets it.
func refuseGRPC(w http.ResponseWriter) {
	h := w.Header()
	h.Set("Content-Type", "application/grpc")
	h.Set("Grpc-Status", "12") // unimplemented
	h.Set("Grpc-Message", "gRPC requires HTTP/2: configure the client to offer only h2 in the TLS handshake (ALPN)")
}

// stop lets requests under way finish until ctx ends, and ends them then. It waits for all of them. A nil server has
// stopped.
func (s *httpServer) stop(ctx context.Context) {
	if s == nil {
		return
	}
	if err := s.http.Shutdown(ctx); err != nil {
		s.gateway.end()
		_ = s.http.Close() // the connections are closed even if this returns an error
	}
	<-s.served
	s.conns.Wait()
	s.gateway.stop()
}

// httpLog takes what [http.Server] logs. Clients can cause all of it.
type httpLog struct{ log hclog.Logger }

// Write implements [io.Writer].
func (l httpLog) Write(line []byte) (int, error) {
	l.log.Debug(strings.TrimSpace(string(line)))
	return len(line), nil
}
