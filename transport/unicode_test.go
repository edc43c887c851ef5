package transport_test

import (
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/semanode/sema/internal/fakenode"
	"github.com/semanode/sema/transport"
	"github.com/semanode/sema/transport/semav1"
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
