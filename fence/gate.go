package fence

import (
	"context"
	"net/http"
	"sync"

	"github.com/semanode/sema"
)

// Gate guards resources that only one process writes to. It is an HTTP middleware, see [Gate.Wrap],
// that makes the check and the write one step: from the check of a request until its handler has
// returned, it admits nobody to the same resource who got the semaphore after that hold had ended.
//
//   - A token lower than the highest seen is refused, with 412. Where several hold, [Admit] says who
//     is refused.
//   - Requests with equal tokens belong to one holder and run side by side, and so do those of holders
//     side by side.
//   - When a higher token arrives, requests of past holders are refused at once. The new request
//     waits until the handlers of those already admitted have returned. The gate cancels their
//     contexts with cause [ErrStale] and makes reading their bodies fail. That also ends a Read that
//     is blocked, if the ResponseWriter can set a read deadline (those of net/http can, but not that
//     of http.TimeoutHandler). So a client that stops in the middle of an upload does not keep
//     others out. A client that does not read its answer can: set http.Server.WriteTimeout.
//
// The zero value is ready to use, its methods may be called from many
// goroutines, and it must not be copied. All handlers that write to a resource
// belong behind the same Gate.
//
// If several processes write to one resource, a Gate in each is not enough, not even with a common
// [Store], as one process would check while another writes. Use [Require], and check in the
// database.
//
// It needs memory for each request that is served or waits, plus what the Store keeps.
type Gate struct {
	// Resource returns the name of the resource that a request writes to: 1 to 512 bytes of UTF-8
	// without control characters, as for a semaphore. The name of the semaphore is the natural
	// choice. A resource must have only one name, so beware of different paths that lead to the
	// same place. Clients must not be able to choose the name freely. If Resource is nil,
	// everything behind the gate is one resource, named "all".
	Resource func(*http.Request) string
	// Store keeps the highest token of each resource. If it is nil, the gate uses a [Memory] of its
	// own: after a restart, it accepts the first token of each resource, however old. Where several
	// may hold at once, it has to be a [FenceStore], as [Memory] and [Postgres] are.
	Store Store

	own Memory

	mu        sync.Mutex
	resources map[string]*resourceState // only those with requests
}

// Wrap returns a handler that passes requests on to next while their token is the
// highest of their resource. next finds the token with [FromContext], and must
// have written, or never write, by the time it returns. http.TimeoutHandler belongs neither
// inside the gate, because it returns before its handler does, nor around it, where it keeps
// the gate from cutting off an upload that has stopped: give the request a context with a
// timeout instead.
//
// Requests without a good token are answered as by [Require]. 412 is the answer to
// a stale token, 503 if the Store failed or the request's context ended before its
// turn came; see [Status]. next has not run then. A panic of next passes through.
func (g *Gate) Wrap(next http.Handler) http.Handler {
	return Require(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := g.serve(w, r, next); err != nil {
			refuse(w, err)
		}
	}))
}

// serve returns an error if, and only if, next has not run.
func (g *Gate) serve(w http.ResponseWriter, r *http.Request, next http.Handler) error {
	resource := g.resource(r)
	if err := checkResource(resource); err != nil {
		return err
	}
	if err := context.Cause(r.Context()); err != nil {
		w.Header().Set("Connection", "close") // see requestBody.abort
		return err
	}
	fence, _ := r.Context().Value(fenceKey{}).(list)
	ctx, cancel := context.WithCancelCause(r.Context())
	defer cancel(context.Canceled)
	req := &request{fence: fence, cancel: cancel}
	if r = r.WithContext(ctx); r.Body != nil && r.Body != http.NoBody {
		req.body = &requestBody{ReadCloser: r.Body, conn: http.NewResponseController(w)}
		r.Body = req.body
	}
	if err := g.enter(ctx, resource, req); err != nil {
		return err
	}
	defer g.leave(resource, req)
	if err := g.advance(ctx, resource, fence); err != nil {
		return err
	}
	next.ServeHTTP(w, r)
	return nil
}

// advance asks the Store, which keeps the fence if it is the highest. It also fails if ctx has ended by then, because a
// newer holder came or the client has gone.
func (g *Gate) advance(ctx context.Context, resource string, fence list) error {
	store := g.Store
	if store == nil {
		store = &g.own
	}
	var err error
	if fences, ok := store.(FenceStore); len(fence) == 1 {
		err = store.Advance(ctx, resource, fence[0])
	} else if ok {
		err = fences.AdvanceFence(ctx, resource, fence.String())
	} else {
		err = &sema.InvalidError{Field: Header, Value: fence.String(), Limit: "a single token: the gate's Store does not implement fence.FenceStore"}
	}
	if cause := context.Cause(ctx); cause != nil {
		return cause
	}
	return err
}

func (g *Gate) resource(r *http.Request) string {
	if g.Resource == nil {
		return "all"
	}
	return g.Resource(r)
}
