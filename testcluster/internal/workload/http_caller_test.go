package workload

import (
	"context"
	"errors"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semanode/sema/internal/server/clientport"
	"github.com/semanode/sema/internal/testkit/oracle"
	"github.com/semanode/sema/internal/testutil"
)

// A dial that outlasts its request leaves an unused connection in the pool. If the node closed it first, a request could
// fail in a healthy cluster.
func TestHTTPCallerClosesAnUnusedConnectionBeforeTheNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		callerEnd, nodeEnd := net.Pipe()
		defer nodeEnd.Close()
		testutil.Must(t, nodeEnd.SetReadDeadline(time.Now().Add(clientport.HandshakeTimeout)))
		slowDial := func(context.Context, string) (net.Conn, error) {
			time.Sleep(2 * time.Second)
			return callerEnd, nil
		}
		caller := newHTTPCaller(t.Context(), HTTPMachine{Dial: slowDial, Port: "7362"}, oracle.NewRecorder(), 1)
		defer caller.close()

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := caller.roundTripTo(ctx, "n1", httpRequest{kind: oracle.Touch})
		if !errors.Is(err, context.DeadlineExceeded) {
			t.Fatalf("request: error %v, want a timeout", err)
		}
		_, err = nodeEnd.Read(make([]byte, 1))
		if !errors.Is(err, io.EOF) {
			t.Errorf("the node's read: error %v, want EOF", err)
		}
	})
}
