package adaptertest

import (
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/wire"
)

// httpClient translates calls for exclusive locks to the HTTP API.
type httpClient struct {
	to   Target
	http http.Client
}

func overHTTP(tb testing.TB, to Target) Client {
	dial := func(ctx context.Context, _, addr string) (net.Conn, error) { return to.Dial(ctx, addr) }
	c := &httpClient{to: to, http: http.Client{Transport: &http.Transport{DialContext: dial}}}
	tb.Cleanup(c.http.CloseIdleConnections)
	return c.do
}

func (c *httpClient) do(ctx context.Context, call *wire.Call) {
	body := map[string]any{"name": call.Name}
	if a := call.Attempt; a.Seq != 0 {
		body["client"], body["attempt"], body["lowestOpen"] = hex.EncodeToString(a.Client[:]), strconv.FormatUint(a.Seq, 10), a.LowestOpen
	} else { // HTTP requires a token, so a caller without one sends a token that was never granted
		body["token"] = strconv.FormatUint(cmp.Or(call.Token, math.MaxUint64), 10)
	}
	switch call.Method {
	case wire.MethodWait:
		body["wait"] = "1h"
		fallthrough
	case wire.MethodAcquire:
		body["owner"], body["timeout"] = call.Owner, call.Timeout.String()
		call.Info, call.Err = c.send(ctx, "acquire", body)
	case wire.MethodTouch:
		call.Info, call.Err = c.send(ctx, "touch", body)
	case wire.MethodRelease:
		_, call.Err = c.send(ctx, "release", body)
		call.Released = call.Err == nil
		if errors.Is(call.Err, sema.ErrNotHeld) { // unlike gRPC, HTTP also reports this for a free lock
			if _, err := c.get(ctx, call.Name); errors.Is(err, sema.ErrNotFound) {
				call.Err = nil
			}
		}
	case wire.MethodGet:
		call.Info, call.Err = c.get(ctx, call.Name)
	}
}

func (c *httpClient) get(ctx context.Context, name string) (sema.Info, error) {
	info, err := c.send(ctx, "get?name="+url.QueryEscape(name), nil)
	if err == nil && info.Token == 0 {
		return sema.Info{}, sema.ErrNotFound
	}
	return info, err
}

// response has the fields of all responses.
type response struct {
	Error *struct{ Code, Message string }

	Status                                            sema.Status
	Name, Owner, Holder, Timeout, HolderTimeout       string
	Token                                             uint64 `json:",string"`
	HolderToken                                       uint64 `json:",string"`
	ExpiresAt, CreatedAt, UpdatedAt                   time.Time
	HolderExpiresAt, HolderCreatedAt, HolderUpdatedAt time.Time
	Expired                                           bool
	Waiting                                           int
	Holders                                           []response
}

var errorsByCode = map[string]error{"INVALID": sema.ErrInvalid, "NOT_HELD": sema.ErrNotHeld, "DENIED": sema.ErrDenied,
	"UNAUTHENTICATED": sema.ErrUnauthenticated, "LIMIT": sema.ErrLimit, "ATTEMPT_FINISHED": sema.ErrAttemptFinished}

// send makes a POST request, or a GET request if body is nil.
func (c *httpClient) send(ctx context.Context, path string, body map[string]any) (sema.Info, error) {
	method, text := http.MethodGet, new(bytes.Buffer)
	if body != nil {
		method = http.MethodPost
		if err := json.NewEncoder(text).Encode(body); err != nil {
			return sema.Info{}, err
		}
	}
	req, err := http.NewRequestWithContext(ctx, method, "http://"+c.to.Addr+"/v1/"+path, text)
	if err != nil {
		return sema.Info{}, err
	}
	if c.to.Token != "" {
		req.Header.Set("Authorization", "Bearer "+c.to.Token)
	}
	resp, err := c.http.Do(req)
	if err != nil {
		return sema.Info{}, &sema.OutcomeUnknownError{Cause: err}
	}
	defer resp.Body.Close()
	var r response
	if err := json.NewDecoder(resp.Body).Decode(&r); err != nil {
		return sema.Info{}, &sema.OutcomeUnknownError{Cause: err}
	}
	if r.Error != nil {
		return sema.Info{}, fmt.Errorf("%w: %s", cmp.Or(errorsByCode[r.Error.Code], sema.ErrOutcomeUnknown), r.Error.Message)
	}
	return r.info()
}

func (r response) info() (sema.Info, error) {
	if len(r.Holders) > 0 {
		holder := r.Holders[0]
		holder.Status, holder.Name, holder.Waiting = sema.OwnedBySomeoneElse, r.Name, r.Waiting
		return holder.info()
	}
	timeout, err := time.ParseDuration(cmp.Or(r.Timeout, r.HolderTimeout, "0s"))
	info := sema.Info{Status: r.Status, Name: r.Name, Owner: cmp.Or(r.Owner, r.Holder),
		Token: cmp.Or(r.Token, r.HolderToken), Timeout: timeout,
		ExpiresAt: cmp.Or(r.ExpiresAt, r.HolderExpiresAt), CreatedAt: cmp.Or(r.CreatedAt, r.HolderCreatedAt),
		UpdatedAt: cmp.Or(r.UpdatedAt, r.HolderUpdatedAt), Expired: r.Expired, Waiting: r.Waiting}
	if r.Status == sema.Acquired { // the response for the caller's own lock omits this time
		info.UpdatedAt = info.ExpiresAt.Add(-timeout)
	}
	return info, err
}
