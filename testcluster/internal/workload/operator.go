package workload

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/testkit/oracle"
)

// operatorLimits are the limits that operators choose from. They lie below, among and above the permit limits and
// weights of [Config.Terms].
var operatorLimits = []int{0, 0, 1, 1, 2, 2, 3, 4, 9}

// RunOperator throttles and pauses the names of the other workers through the Go client, until w.stop is done.
func (w *Worker) RunOperator() { w.operate(w.changeLimit) }

// operate handles one incident after another. In each, it changes the limit of one name several times, often so
// quickly that a delayed duplicate arrives after the next change. It ends each pause with a clear, which may fail.
func (w *Worker) operate(change func(oracle.Op)) {
	for w.pause(4 * (w.Think + w.Timeout)) {
		name := w.Name(w.chance.IntN(w.Semaphores))
		paused := false
		for range 1 + w.chance.IntN(3) {
			w.count++
			op := oracle.Op{Kind: oracle.SetLimit, Name: name, Owner: fmt.Sprintf("%s-%d", w.id, w.count),
				Permits: operatorLimits[w.chance.IntN(len(operatorLimits))]}
			change(op)
			paused = op.Permits == 0
			if !w.pause([]time.Duration{w.Timeout / 10, 2 * w.Timeout}[w.chance.IntN(2)]) {
				return
			}
		}
		if paused || w.chance.IntN(2) == 0 {
			change(oracle.Op{Kind: oracle.ClearLimit, Name: name})
		}
	}
}

// changeLimit records and makes a call that sets or clears a limit.
func (w *Worker) changeLimit(op oracle.Op) {
	ctx, cancel, call := w.begin(op)
	defer cancel()
	var err error
	if op.Kind == oracle.ClearLimit {
		_, err = w.client.ClearLimit(ctx, op.Name)
	} else {
		_, err = w.client.SetLimit(ctx, op.Name, op.Owner, op.Permits)
	}
	RecordResult(call, sema.Info{}, err)
}

// changeLimit records and makes a call that sets or clears a limit. Its retries and the proxy's copies have the same
// attempt.
func (w *httpWorker) changeLimit(op oracle.Op) {
	op.Client = w.id
	op.Protocol = oracle.OverHTTP
	op.Patience = w.caller.timeout + w.upTo(3*w.caller.timeout)
	ctx, cancel := context.WithTimeout(context.Background(), op.Patience)
	defer cancel()
	call := w.rec.Begin(op)
	req := httpRequest{op: op, call: call.ID(), kind: op.Kind, attempt: oracle.TextAttempt}
	req.key.Attempt = strconv.FormatUint(w.chance.Uint64(), 16)
	if res := w.retry(ctx, &req); res.Status != http.StatusOK { // a copy may still take effect
		call.End(oracle.Unknown, sema.Info{}, fmt.Errorf("%s %s", res.Code, res.body.Error.Message))
		return
	}
	call.End(oracle.OK, sema.Info{}, nil)
}
