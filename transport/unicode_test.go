package transport_test

import (
	"errors"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/wire/semav1"
	"github.com/semanode/sema/transport"
)

// The protobuf libraries of some languages send a string without checking it.
func TestNameThatIsNotUTF8IsRejected(t *testing.T) {
	virtual(t, func(t *testing.T) {
		lis := listen(t)
		node := new(fakenode.Node)
		runServer(t, transport.NewServer(transport.ServerConfig{NodeID: "n1", Backend: node}), lis)
		conn := dialGRPC(t, lis.Addr().String())
		request := wrapperspb.Bytes([]byte("a\xed\xa0\x80")) // field 1 of each request is its name or prefix
		for _, method := range []string{
			semav1.Sema_Acquire_FullMethodName, semav1.Sema_Touch_FullMethodName, semav1.Sema_Release_FullMethodName,
			semav1.Sema_Get_FullMethodName, semav1.Sema_List_FullMethodName,
		} {
			err := conn.Invoke(testContext(t), method, request, new(emptypb.Empty), grpc.WaitForReady(true))
			if err == nil || !strings.Contains(err.Error(), "UTF-8") {
				t.Errorf("%s: got %v, want an error about UTF-8", method, err)
			}
		}
		if got := node.Requests(); len(got) != 0 {
			t.Errorf("invalid requests reached the node: %+v", got)
		}
	})
}

func TestExchangeRejectsOnlyTheCallThatIsNotUTF8(t *testing.T) {
	virtual(t, func(t *testing.T) {
		node := serve(t, "n1", nil)
		k := openTestExchange(t, testContext(t), node.client)
		bad := acquireCall(1, "")
		bad.GetAcquire().ProtoReflect().SetUnknown(marshal(t, wrapperspb.Bytes([]byte("a\xff")))) // sent as the name
		k.send(bad, acquireCall(2, "b"))
		if err := k.errorOfNext(1); !errors.Is(err, sema.ErrInvalid) || !strings.Contains(err.Error(), "UTF-8") {
			t.Errorf("got %v, want ErrInvalid about UTF-8", err)
		}
		if a := k.response(2); a.GetAcquire().GetInfo().GetStatus() != semav1.Status_ACQUIRED {
			t.Errorf("the next call got %v, want a grant", a)
		}
		if got := node.Requests(); len(got) != 1 {
			t.Errorf("the node received %+v, want only the valid request", got)
		}
	})
}
