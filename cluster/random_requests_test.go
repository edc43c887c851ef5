package cluster_test

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/testutil"
)

// Clients repeat a request at every node, so a request that crashes or blocks a node is an outage. This test sends random
// combinations of ordinary values to every gRPC and HTTP call, at the leader and at a follower.
func TestRandomRequestsHarmNoNode(t *testing.T) {
	testutil.Slow(t)
	const rounds = 100
	seed, _ := strconv.ParseUint(cmp.Or(os.Getenv("RAPID_SEED"), "1"), 10, 64) // as for the other property tests, 0 draws one
	seed = cmp.Or(seed, rand.Uint64())
	t.Logf("RAPID_SEED=%d", seed)
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 3, nil)
		h.awaitCurrentLevel()
		r := newRandomRequests(h, seed)
		names := slices.Sorted(maps.Keys(r.calls))
		served := make([]atomic.Bool, len(names))
		var streams sync.WaitGroup
		for range rounds {
			for i, name := range names {
				r.density = oneOf(r.valueSource, 0.1, 0.4, 0.8)
				req := r.calls[name]()
				n := oneOf(r.valueSource, h.leader, h.follower)()
				send := func() {
					if req.run(t, name, n) {
						served[i].Store(true)
					}
				}
				if req.mayNeverEnd { // the following requests change the locks that it watches or waits for
					streams.Go(send)
				} else {
					send()
				}
			}
			time.Sleep(streamTime / 4)
		}
		streams.Wait()

		// No client may make the first two calls, and no request names a member.
		alwaysRejected := []string{"Identify", "Join", "FindMember", "Remove"}
		for i, name := range names {
			if !served[i].Load() && !slices.Contains(alwaysRejected, name) {
				t.Errorf("every request for %s was rejected: add the values that it needs", name)
			}
		}
		for id, n := range h.nodes {
			_, err := h.clientAt(n, "", false).Acquire(testContext(t), "last/"+id, "alice", time.Minute)
			testutil.Must(t, errors.Join(err, n.Err()))
		}
		if strings.Contains(h.logs.String(), "panic") {
			t.Error("a node has logged a panic")
		}
	})
}

const (
	streamTime  = 100 * time.Millisecond // for which a call that may never end runs
	hangTimeout = time.Minute
)

type randomRequest struct {
	text        string
	mayNeverEnd bool
	// send reports whether the node has served the request. It returns an error only for a failure inside the node.
	send func(context.Context, *cluster.Node) (served bool, err error)
}

// run sends the request, and fails the test if it hangs or fails inside the node.
func (req randomRequest) run(t *testing.T, call string, n *cluster.Node) (served bool) {
	timeout := hangTimeout
	if req.mayNeverEnd {
		timeout = streamTime
	}
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	began := time.Now()
	served, err := req.send(ctx, n)
	if hasHung := time.Since(began) >= hangTimeout; hasHung || err != nil {
		t.Errorf("%s %s: got the error %v after %v", call, req.text, err, time.Since(began))
	}
	return served
}

type randomRequests struct {
	*valueSource
	h     *harness
	conns map[*cluster.Node]*grpc.ClientConn
	calls map[string]func() randomRequest
}

// operation has the parts of an OpenAPI operation that describe its request.
type operation struct {
	Parameters []struct {
		Name   string
		Schema jsonSchema
	}
	RequestBody struct {
		Content map[string]struct{ Schema jsonSchema }
	}
}

func newRandomRequests(h *harness, seed uint64) *randomRequests {
	text, err := os.ReadFile("../internal/server/httpapi/openapi.json")
	testutil.Must(h.t, err)
	var api struct {
		Paths      map[string]map[string]operation
		Components struct{ Schemas map[string]jsonSchema }
	}
	testutil.Must(h.t, json.Unmarshal(text, &api))

	tokenOf := func(name string) uint64 {
		got, _ := h.leader().Backend().Get(h.t.Context(), sema.GetRequest{Name: name, Stale: true}) // a free lock has the token 0
		return got.Info.Token
	}
	r := &randomRequests{h: h, conns: map[*cluster.Node]*grpc.ClientConn{}, calls: map[string]func() randomRequest{},
		valueSource: &valueSource{Rand: rand.New(rand.NewPCG(seed, 0)), schemas: api.Components.Schemas, tokenOf: tokenOf}}
	for _, n := range h.nodes {
		r.conns[n] = h.dialGRPC(n)
	}
	for path, operations := range api.Paths {
		for method, op := range operations {
			r.calls[method+" "+path] = func() randomRequest { return r.httpRequest(strings.ToUpper(method), path, op) }
		}
	}
	protoregistry.GlobalFiles.RangeFilesByPackage("sema.v1", func(file protoreflect.FileDescriptor) bool {
		for i := range file.Services().Len() {
			methods := file.Services().Get(i).Methods()
			for j := range methods.Len() {
				r.calls[string(methods.Get(j).Name())] = func() randomRequest { return r.grpcRequest(methods.Get(j)) }
			}
		}
		return true
	})
	return r
}

func (r *randomRequests) newMessage(d protoreflect.MessageDescriptor) proto.Message {
	messageType, err := protoregistry.GlobalTypes.FindMessageByName(d.FullName())
	testutil.Must(r.h.t, err)
	return messageType.New().Interface()
}

func (r *randomRequests) grpcRequest(method protoreflect.MethodDescriptor) randomRequest {
	req, resp := r.newMessage(method.Input()), r.newMessage(method.Output())
	r.fill(req.ProtoReflect())
	send := func(ctx context.Context, n *cluster.Node) (served bool, err error) {
		desc := &grpc.StreamDesc{ServerStreams: method.IsStreamingServer(), ClientStreams: method.IsStreamingClient()}
		stream, err := r.conns[n].NewStream(ctx, desc, fmt.Sprintf("/%s/%s", method.Parent().FullName(), method.Name()))
		if err == nil {
			err = stream.SendMsg(req)
		}
		for err == nil {
			err = stream.RecvMsg(resp)
			served = served || err == nil
		}
		if status.Code(err) == codes.Internal {
			return false, err
		}
		return served, nil
	}
	text := fmt.Sprint(req)
	return randomRequest{text, method.IsStreamingServer() || strings.Contains(text, "min_index"), send}
}

func (r *randomRequests) httpRequest(method, path string, op operation) randomRequest {
	query := url.Values{}
	for _, p := range op.Parameters {
		if r.includes(p.Name) {
			query.Set(p.Name, fmt.Sprint(r.jsonValue(p.Name, p.Schema)))
		}
	}
	var body []byte
	if content, hasBody := op.RequestBody.Content["application/json"]; hasBody {
		body, _ = json.Marshal(r.jsonValue("", content.Schema)) // only plain values
	}
	send := func(ctx context.Context, n *cluster.Node) (served bool, err error) {
		resp, err := r.h.httpRequest(ctx, "", n, method, path+"?"+query.Encode(), string(body))
		if ctx.Err() != nil && err != nil { // run detects a hang
			return false, nil
		} else if err != nil {
			return false, err
		}
		defer resp.Body.Close()
		text, _ := io.ReadAll(resp.Body) // a watch ends with ctx
		if resp.StatusCode == http.StatusInternalServerError {
			return false, errors.New(string(text))
		}
		return resp.StatusCode == http.StatusOK, nil
	}
	return randomRequest{query.Encode() + string(body), path == "/v1/watch", send}
}
