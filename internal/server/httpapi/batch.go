package httpapi

import (
	"errors"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/wire"
)

const (
	batchPath     = "/v1/batch"
	maxBatchCalls = 256
	maxBatchBytes = 256 << 10
	// maxBatchedCalls limits the goroutines of the batches in progress, however much memory the node has.
	maxBatchedCalls = 64 * maxBatchCalls
)

// batchedCalls counts the calls of the batches in progress. Batches with acquires cannot use up the limit of the others.
type batchedCalls struct{ withAcquires, others atomic.Int64 }

type batchJSON struct {
	Results []resultJSON `json:"results"`
}

// write sends the results with status 200. Those of locks with large weights can take many megabytes, so it buffers
// only about maxBatchBytes.
func (b batchJSON) write(w http.ResponseWriter, e *encoder) error {
	separator := `{"results":[`
	for _, result := range b.Results {
		if e.out.Len() > maxBatchBytes {
			if _, err := e.out.WriteTo(w); err != nil {
				return err
			}
		}
		e.out.WriteString(separator)
		separator = ","
		result.encode(e)
	}
	e.out.WriteString("]}\n")
	w.Header()["Content-Length"] = []string{strconv.Itoa(e.out.Len())} // has no effect after an earlier write
	_, err := e.out.WriteTo(w)
	return err
}

// resultJSON is the response that a call would have received from its own route.
type resultJSON struct {
	Status     int `json:"status"`
	Body       any `json:"body"`
	RetryAfter int `json:"retryAfter,omitempty"` // in seconds
}

// encode appends the result without a newline. Only its body needs reflection, which costs much more CPU time.
func (r resultJSON) encode(e *encoder) {
	e.out.WriteString(`{"status":`)
	e.out.Write(strconv.AppendInt(e.out.AvailableBuffer(), int64(r.Status), 10))
	e.out.WriteString(`,"body":`)
	e.encode(expand(r.Body))
	e.out.Truncate(e.out.Len() - len("\n"))
	if r.RetryAfter != 0 {
		e.out.WriteString(`,"retryAfter":` + strconv.Itoa(r.RetryAfter))
	}
	e.out.WriteString("}")
}

// batchMethod decodes the request of one call of a batch.
type batchMethod func(body []byte) decodedCall

// decodedCall executes one call of a batch, or returns the error in its request.
type decodedCall func(a *api, r *http.Request) (response, error)

var batchMethods = map[string]batchMethod{
	"acquire": batched((*api).acquireWithoutWait),
	"touch":   batched((*api).touch),
	"release": batched((*api).release),
}

func batched[Request any](do func(*api, *http.Request, *Request) (response, error)) batchMethod {
	return func(body []byte) decodedCall {
		request := new(Request)
		err := readCall(body, request)
		return func(a *api, r *http.Request) (response, error) {
			if err != nil {
				return response{}, err
			}
			return do(a, r, request)
		}
	}
}

func readCall(body []byte, request any) error {
	if len(body) > maxRequestBytes {
		return bodyError(&http.MaxBytesError{Limit: maxRequestBytes})
	}
	return readJSON(body, request)
}

// acquireWithoutWait rejects a wait, which would delay the other results of its batch.
func (a *api) acquireWithoutWait(r *http.Request, req *acquireRequest) (response, error) {
	if req.Wait > 0 {
		return response{}, &sema.InvalidError{Field: "wait", Value: time.Duration(req.Wait).String(),
			Limit: "no wait in a batch: send this call to /v1/acquire"}
	}
	return a.acquire(r, req)
}

// batch runs calls concurrently, with the handlers of their own routes. It returns an error only if no call has started.
func (a *api) batch(r *http.Request, req *batchRequest) (response, error) {
	calls := req.Calls
	if err := calls.validate(); err != nil {
		return response{}, err
	}
	running := &a.batched.others
	priority := wire.PriorityEssential
	if calls.has("acquire") {
		running = &a.batched.withAcquires
		priority = wire.PriorityOrdinary
	}
	defer running.Add(-int64(len(calls)))
	if running.Add(int64(len(calls))) > maxBatchedCalls {
		return response{}, sema.ErrOverloaded
	}
	ctx, release, err := a.Backend(r).Reserve(r.Context(), priority, batchBytes(calls))
	if err != nil {
		return response{}, err
	}
	defer release()
	r = r.WithContext(ctx)
	delete(r.Header, underHeader) // it applies only to waits, and every acquire would parse it
	// Decoding needs a deep stack, which this goroutine already has and each new one would have to grow.
	decoded := make([]decodedCall, len(calls))
	for i, c := range calls {
		decoded[i] = batchMethods[c.Method](c.Request)
	}
	results := make([]resultJSON, len(calls))
	undos := make([]func() error, len(calls))
	concurrently(len(calls), func(i int) {
		reply, err := decoded[i](a, r)
		if err != nil {
			reply = errorResponse(err)
		}
		results[i] = resultJSON{reply.status, reply.body, reply.retrySeconds()}
		undos[i] = reply.undelivered
	})
	return response{status: http.StatusOK, body: batchJSON{results}, undelivered: func() error {
		concurrently(len(undos), func(i int) {
			if undos[i] != nil {
				_ = undos[i]() // the outcome is reported as unknown in any case, and the lock expires
			}
		})
		return errBatchUndelivered
	}}, nil
}

// batchBytes returns the memory that the calls of a batch need. It includes their text, because the backend does not
// know the size of a body without a Content-Length.
func batchBytes(calls []batchCall) (bytes uint64) {
	for _, c := range calls {
		bytes += batchedCallBytes + uint64(len(c.Request))
		if c.Method == "touch" {
			bytes += secondTryBytes
		}
	}
	return bytes
}

// errBatchUndelivered makes the outcome of a batch unknown, because only its acquires without an attempt can be undone.
var errBatchUndelivered = errors.New("the client disconnected before the batch completed")

// concurrently calls do with 0 to n-1, and waits for all calls. n must be positive.
func concurrently(n int, do func(i int)) {
	var wg sync.WaitGroup
	for i := range n - 1 {
		wg.Go(func() { do(i) })
	}
	do(n - 1)
	wg.Wait()
}
