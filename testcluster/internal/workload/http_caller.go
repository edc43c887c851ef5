package workload

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/semanode/sema/internal/lib/wakeup"
	"github.com/semanode/sema/internal/server/clientport"
	"github.com/semanode/sema/internal/testkit/oracle"
	"github.com/semanode/sema/testcluster/internal/callfault"
)

// httpCaller sends the HTTP requests of one client machine, and records them. It includes a
// simulated proxy that spreads requests over the nodes and repeats some. It is safe for concurrent use.
type httpCaller struct {
	machine   HTTPMachine
	rec       *oracle.Recorder
	transport *http.Transport
	numbers   attemptNumbers
	roundTrip time.Duration // the longest, without faults
	timeout   time.Duration // of a request, in addition to its wait

	stop   context.Context // ends the proxy's copies
	copies sync.WaitGroup

	mu     sync.Mutex
	chance *rand.Rand
}

// HTTPMachine describes a client machine that runs HTTP workers, and the cluster that it calls.
type HTTPMachine struct {
	Name       string
	Dial       func(ctx context.Context, addr string) (net.Conn, error)
	Faults     *callfault.Injector
	Token      string        // the access token, or empty
	Nodes      []string      // the nodes' host names
	Port       string        // the nodes' client port
	MaxLatency time.Duration // one way, without faults
}

func newHTTPCaller(stop context.Context, machine HTTPMachine, rec *oracle.Recorder, seed uint64) *httpCaller {
	roundTrip := max(time.Millisecond, 2*machine.MaxLatency)
	return &httpCaller{
		machine: machine, rec: rec, stop: stop, chance: rand.New(rand.NewPCG(seed, 7)),
		numbers:   attemptNumbers{client: machine.Name},
		roundTrip: roundTrip, timeout: 4*time.Second + 5*roundTrip,
		transport: &http.Transport{
			DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) { return machine.Dial(ctx, addr) },
			// A node closes a connection that has sent no request by its HandshakeTimeout. No request must race with that.
			IdleConnTimeout: clientport.HandshakeTimeout / 2,
		},
	}
}

// close waits for the proxy's copies and closes the connections. h.stop must be done.
func (h *httpCaller) close() {
	h.copies.Wait()
	h.transport.CloseIdleConnections()
}

// intN returns a random number in [0, n).
func (h *httpCaller) intN(n int64) int64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.chance.Int64N(n)
}

// send sends a request through the proxy, which repeats only what docs/clients/http.md allows it to repeat.
// The faults of the machine's calls apply too.
func (h *httpCaller) send(ctx context.Context, req httpRequest) httpResponse {
	ctx, cancel := context.WithTimeout(ctx, req.wait+h.timeout)
	defer cancel()
	if h.machine.Faults.MaybeDelay(ctx) != nil {
		return httpResponse{}
	}
	if req.call != 0 && req.attempt == oracle.NoAttempt {
		return h.exchange(ctx, req)
	}
	if delay, yes := h.machine.Faults.Draw(callfault.Duplicate); yes {
		h.sendCopy(req, delay)
	}
	choice := h.intN(20)
	if req.kind == oracle.Acquire && choice > 15 { // an acquire that does not wait has many outcomes to repeat
		choice = 2
	}
	switch choice {
	case 0: // a concurrent copy
		h.sendCopy(req, time.Duration(h.intN(int64(2*h.roundTrip))))
	case 1: // a late copy
		h.sendCopy(req, time.Duration(h.intN(int64(req.wait+20*time.Second))))
	case 2: // the proxy loses the response, and tries again
		h.exchange(ctx, req)
		req.copy = true
	case 3: // the proxy times out, and tries again
		first, cancel := context.WithTimeout(ctx, time.Duration(h.intN(int64(req.wait+3*h.roundTrip))))
		defer cancel()
		if res := h.exchange(first, req); res.Status != 0 {
			return res
		}
		req.copy = true
	}
	return h.exchange(ctx, req)
}

// sendCopy repeats a request after a delay. The response is recorded, but no worker receives it.
func (h *httpCaller) sendCopy(req httpRequest, delay time.Duration) {
	req.copy = true
	h.copies.Go(func() {
		if wakeup.Sleep(h.stop, delay) {
			ctx, cancel := context.WithTimeout(h.stop, req.wait+h.timeout)
			defer cancel()
			h.exchange(ctx, req)
		}
	})
}

// exchange sends a request to a random node and records it. ctx must have a deadline.
func (h *httpCaller) exchange(ctx context.Context, req httpRequest) httpResponse {
	record := oracle.Request{Op: req.call, Kind: req.kind, Attempt: req.attempt, Copy: req.copy,
		Node: h.machine.Nodes[h.intN(int64(len(h.machine.Nodes)))], Start: h.rec.At(time.Now())}
	var call *oracle.Call
	if req.call == 0 {
		deadline, _ := ctx.Deadline()
		req.op.Patience = time.Until(deadline)
		call = h.rec.Begin(req.op)
		record.Op = call.ID()
	}
	res, err := h.roundTripTo(ctx, record.Node, req)
	if err != nil {
		res = httpResponse{Code: err.Error()}
	} else if _, lost := h.machine.Faults.Draw(callfault.DropResponse); lost {
		res = httpResponse{}
	}
	record.End = h.rec.At(time.Now())
	record.Status = res.Status
	record.Code = res.Code
	record.Token = res.Token
	h.rec.Request(record)
	if call != nil {
		call.End(res.result(req.op))
	}
	return res
}

// roundTripTo sends a request to a node and decodes the response.
func (h *httpCaller) roundTripTo(ctx context.Context, node string, req httpRequest) (httpResponse, error) {
	method, path, body := req.encode()
	r, err := http.NewRequestWithContext(ctx, method, "http://"+node+":"+h.machine.Port+path, bytes.NewReader(body))
	if err != nil {
		return httpResponse{}, err
	}
	if h.machine.Token != "" {
		r.Header.Set("Authorization", "Bearer "+h.machine.Token)
	}
	response, err := h.transport.RoundTrip(r)
	if err != nil {
		return httpResponse{}, err
	}
	defer func() { _ = response.Body.Close() }() // read errors are reported below
	data, err := io.ReadAll(response.Body)
	if err != nil {
		return httpResponse{}, err
	}
	var decoded responseJSON
	if err := json.Unmarshal(data, &decoded); err != nil { // fails the check "expected status"
		return httpResponse{Status: http.StatusBadGateway, Code: fmt.Sprintf("with the body %q: %v", data, err)}, nil
	}
	return newHTTPResponse(response.StatusCode, decoded), nil
}

// attemptNumbers numbers the attempts of one process. It is safe for concurrent use.
type attemptNumbers struct {
	client string

	mu      sync.Mutex
	last    uint64
	pending []uint64 // ascending
}

// open returns the number of a new attempt.
func (n *attemptNumbers) open() uint64 {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.last++
	n.pending = append(n.pending, n.last)
	return n.last
}

// close allows the cluster to forget an attempt.
func (n *attemptNumbers) close(seq uint64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.pending = slices.DeleteFunc(n.pending, func(other uint64) bool { return other == seq })
}

// key returns the request fields of an open attempt.
func (n *attemptNumbers) key(seq uint64) attemptJSON {
	n.mu.Lock()
	defer n.mu.Unlock()
	return attemptJSON{Client: n.client, Attempt: strconv.FormatUint(seq, 10), LowestOpen: n.pending[0]}
}
