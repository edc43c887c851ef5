package transport_test

import (
	"context"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/semanode/sema/internal/server/access"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
	"github.com/semanode/sema/transport"
)

func withIDOnly(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, wire.IDOnlyKey, "1")
}

func TestClusterIDNeedsNoPermissionAndCostsNothing(t *testing.T) {
	virtual(t, func(t *testing.T) {
		g := serveSecured(t, false, func(cfg *transport.ServerConfig) { cfg.InsecureTokens = true })
		logged := g.log.String()
		for _, token := range []access.Token{"", unknownToken, operator, limited} {
			client := g.client(token)
			for i := range 10 { // twice the burst of the limited identity
				var header metadata.MD
				resp, err := client.Status(withIDOnly(testContext(t)), &semav1.StatusRequest{NodeOnly: i%2 == 0}, grpc.Header(&header))
				header.Delete("content-type")
				if err != nil || !proto.Equal(resp, &semav1.StatusResponse{ClusterId: "fake"}) || len(header) > 0 {
					t.Fatalf("Status = %v, %v with the header %v, want only the ID", resp, err, header)
				}
			}
		}
		if g.log.String() != logged || len(g.Requests()) > 0 {
			t.Errorf("got the log %q and the requests %v, want nothing new", g.log, g.Requests())
		}
		if err := namedCalls["Status"](testContext(t), g.client(limited), ""); err != nil {
			t.Errorf("the requests for the ID have counted toward the rate: %v", err)
		}
	})
}

func TestClusterIDKeyOpensNoOtherCall(t *testing.T) {
	virtual(t, func(t *testing.T) {
		g := serveSecured(t, false, nil)
		for _, method := range g.server.Methods() {
			if strings.HasPrefix(method, "/grpc.health.") {
				continue
			}
			conn := g.connect("", nil)
			ctx := withIDOnly(testContext(t))
			if _, err := semav1.NewSemaClient(conn).Status(ctx, &semav1.StatusRequest{}); err != nil {
				t.Fatal(err)
			}
			if method == semav1.Sema_Status_FullMethodName {
				ctx = testContext(t)
			}
			if err := conn.Invoke(ctx, method, &emptypb.Empty{}, &emptypb.Empty{}); status.Code(err) != codes.Unauthenticated {
				t.Errorf("%s without credentials: got %v, want Unauthenticated", method, err)
			}
		}
		if requests := g.Requests(); len(requests) > 0 {
			t.Errorf("the backend got %v", requests)
		}
	})
}
