package httpapi

import (
	"cmp"
	"context"
	"net/http"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/wire"
)

type historyRequest struct {
	Prefix    string    `json:"prefix"`
	Exact     bool      `json:"exact"`
	At        time.Time `json:"at"`
	Since     time.Time `json:"since"`
	Until     time.Time `json:"until"`
	Token     token     `json:"token"`
	Owner     string    `json:"owner"`
	Stale     bool      `json:"stale"`
	PageSize  int       `json:"pageSize"`
	PageToken string    `json:"pageToken"`
}

func (req *historyRequest) toWire() (wire.HistoryRequest, error) {
	q := sema.HistoryQuery{Prefix: req.Prefix, Exact: req.Exact, Since: req.Since, Until: req.Until, Token: uint64(req.Token),
		Owner: req.Owner, Limit: req.PageSize, After: req.PageToken, Stale: req.Stale}
	if !req.At.IsZero() {
		if !q.Since.IsZero() || !q.Until.IsZero() {
			return wire.HistoryRequest{}, &sema.InvalidError{Field: "at", Value: req.At.Format(time.RFC3339Nano),
				Limit: "either at, or since and until"}
		}
		q.Since, q.Until = req.At, req.At
	}
	return wire.HistoryRequest{HistoryQuery: q}, nil
}

// queryHistory validates a request and passes it to a method of the backend.
func queryHistory[Request interface{ Validate() error }, Result any](a *api, r *http.Request, req Request,
	method func(Backend, context.Context, Request) (Result, error)) (result Result, err error) {

	if err := req.Validate(); err != nil {
		return result, err
	}
	op := a.newOperation(a.Backend(r))
	return invoke(r.Context(), &op, func(ctx context.Context, req Request) (Result, error) { return method(op.backend, ctx, req) }, req)
}

func (a *api) history(r *http.Request, req *historyRequest) (response, error) {
	in, err := req.toWire()
	if err != nil {
		return response{}, err
	}
	page, err := queryHistory(a, r, in, Backend.History)
	return response{status: http.StatusOK, body: HistoryToJSON(page)}, err
}

type rankRequest struct {
	By       string    `json:"by"`
	Prefix   string    `json:"prefix"`
	Exact    bool      `json:"exact"`
	At       time.Time `json:"at"`
	Since    time.Time `json:"since"`
	Until    time.Time `json:"until"`
	Token    token     `json:"token"`
	Owner    string    `json:"owner"`
	Stale    bool      `json:"stale"`
	PageSize int       `json:"pageSize"`
}

func (a *api) rank(r *http.Request, req *rankRequest) (response, error) {
	by, err := wire.ParseRankBy(cmp.Or(req.By, "waited"))
	if err != nil {
		return response{}, err
	}
	filter := historyRequest{Prefix: req.Prefix, Exact: req.Exact, At: req.At, Since: req.Since, Until: req.Until,
		Token: req.Token, Owner: req.Owner, Stale: req.Stale, PageSize: req.PageSize}
	in, err := filter.toWire()
	if err != nil {
		return response{}, err
	}
	ranking, err := queryHistory(a, r, wire.RankRequest{HistoryRequest: in, By: by}, Backend.Rank)
	return response{status: http.StatusOK, body: RankingToJSON(ranking)}, err
}

type deadlocksRequest struct {
	Prefix string `json:"prefix"`
}

type deadlocksJSON struct {
	Deadlocks []DeadlockJSON `json:"deadlocks"`
}

func (a *api) deadlocks(r *http.Request, req *deadlocksRequest) (response, error) {
	deadlocks, err := queryHistory(a, r, wire.DeadlocksRequest{Prefix: req.Prefix}, Backend.Deadlocks)
	return response{status: http.StatusOK, body: deadlocksJSON{allToJSON(deadlocks, DeadlockToJSON)}}, err
}
