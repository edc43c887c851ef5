package transport_test

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/http2"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/server/clientport"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
	"github.com/semanode/sema/transport"
)

// call makes n calls. It compresses the requests, as a client that maximizes the server's memory use
// would.
func (o *rawClient) call(method string, n int, m proto.Message) {
	o.t.Helper()
	o.method = method
	if err := o.open(n, shipping); err != nil {
		o.t.Fatal(err)
	}
	var body bytes.Buffer
	plain, _ := proto.Marshal(m)
	zip := gzip.NewWriter(&body)
	_, _ = zip.Write(plain) // writes to memory
	_ = zip.Close()
	message := append(binary.BigEndian.AppendUint32([]byte{1}, uint32(body.Len())), body.Bytes()...)
	for i := range uint32(n) {
		_ = o.frames.WriteData(o.last-1-2*i, true, message)
	}
}

// A client requests many pages but keeps its flow-control window closed. The server builds only a
// limited number of them, and still serves small responses and other clients. Both canceling and
// reading a response free its capacity.
func TestUnreadPagesAreLimited(t *testing.T) {
	testutil.Slow(t)
	virtual(t, func(t *testing.T) {
		g := serveSecured(t, false, func(c *transport.ServerConfig) { c.MaxConns = 1000 })
		for i := range 10 {
			if _, err := g.Acquire(t.Context(), wire.AcquireRequest{Name: fmt.Sprint("shipping/", i), Owner: strings.Repeat("o", 250), Timeout: time.Minute}); err != nil {
				t.Fatal(err)
			}
		}
		built := func() (n int) {
			for _, req := range g.Requests() {
				if _, ok := req.(sema.ListRequest); ok {
					n++
				}
			}
			return n
		}
		const most, total = clientport.MaxLargeAnswers, 5 * clientport.MaxLargeAnswers
		o := dialRaw(t, g.addr)
		_ = o.frames.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 0})
		call := o.call
		list := &semav1.ListRequest{Prefix: "shipping/"}
		call(semav1.Sema_List_FullMethodName, total, list)
		testutil.Until(t, "the limit of pages is reached", func() bool { return built() >= most })
		before := len(g.Requests())
		call(semav1.Sema_Get_FullMethodName, 100, &semav1.GetRequest{Name: "shipping/1"})
		testutil.Until(t, "small requests are served", func() bool { return len(g.Requests()) >= before+100 })
		if n := built(); n != most {
			t.Errorf("%d pages were built, want %d", n, most)
		}
		if _, err := g.client(shipping).List(testContext(t), list); err != nil {
			t.Errorf("another client: %v", err)
		}

		for id := uint32(1); id < o.last; id += 2 {
			_ = o.frames.WriteRSTStream(id, http2.ErrCodeCancel)
		}
		before = built()
		call(semav1.Sema_List_FullMethodName, total, list)
		testutil.Until(t, "pages are built after others were canceled", func() bool { return built() >= before+most })

		_ = o.frames.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 1 << 20})
		_ = o.frames.WriteWindowUpdate(0, 1<<30)
		_ = o.conn.SetReadDeadline(time.Now().Add(testutil.Timeout))
		for read := 0; read < total; {
			frame, err := o.frames.ReadFrame()
			if err != nil {
				t.Fatalf("after %d responses: %v", read, err)
			}
			if headers, ok := frame.(*http2.HeadersFrame); ok && headers.StreamEnded() {
				read++
			}
		}
	})
}

// A client sends large TouchAll requests, mostly for names that it may not renew, and keeps its
// flow-control window closed. The calls beyond the limit are rejected.
func TestUnreadTouchAllResponsesAreLimited(t *testing.T) {
	testutil.Slow(t)
	virtual(t, func(t *testing.T) {
		g := serveSecured(t, false, func(c *transport.ServerConfig) { c.MaxConns = 1000 })
		many := &semav1.TouchAllRequest{Holds: []*semav1.Hold{{Name: "shipping/1", Token: 1}}}
		for len(many.Holds) < 2000 {
			many.Holds = append(many.Holds, &semav1.Hold{Name: strings.Repeat("b", 500), Token: 1})
		}
		most := clientport.MaxRequested / proto.Size(many)
		o := dialRaw(t, g.addr)
		_ = o.frames.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 0})
		o.call(semav1.Sema_TouchAll_FullMethodName, most+5, many)
		rejected := 0
		for rejected < 5 {
			frame, err := o.frames.ReadFrame()
			if err != nil {
				t.Fatal(err)
			}
			if headers, ok := frame.(*http2.HeadersFrame); ok && headers.StreamEnded() {
				rejected++
			}
		}
		testutil.Until(t, "the other calls are executed", func() bool { return len(g.Requests()) == most })
	})
}

// A waiting call keeps its request in memory, including unknown fields, so its size is limited.
func TestLargeWaitRequestIsRejected(t *testing.T) {
	virtual(t, func(t *testing.T) {
		g := serveSecured(t, false, func(c *transport.ServerConfig) { c.MaxConns = 1000 })
		m := &semav1.WaitRequest{Name: "shipping/1", Owner: "o", Timeout: durationpb.New(time.Minute), Attempt: &semav1.Attempt{Client: bytes.Repeat([]byte{7}, 16), Seq: 1}}
		m.Timeout.ProtoReflect().SetUnknown(protowire.AppendBytes(protowire.AppendTag(nil, 1000, protowire.BytesType), make([]byte, 100<<10)))
		_, err := wire.ReceiveWait(g.client(shipping), testContext(t), m, func(*semav1.WaitResponse) error { return nil })
		if !errors.Is(wire.ErrorFromStatus(err), sema.ErrInvalid) {
			t.Errorf("got %v, want ErrInvalid", err)
		}
	})
}
