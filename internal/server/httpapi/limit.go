package httpapi

import (
	"cmp"
	"crypto/rand"
	"errors"
	"net/http"
	"strconv"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/wire"
)

// LimitJSON describes a [sema.Limit]. Only a list of limits includes their names.
type LimitJSON struct {
	Name    string    `json:"name,omitempty"`
	Permits int       `json:"permits"`
	Owner   string    `json:"owner"`
	Since   time.Time `json:"since"`
}

// LimitToJSON converts a limit, without its name. It returns nil if l is nil.
func LimitToJSON(l *sema.Limit) *LimitJSON {
	if l == nil {
		return nil
	}
	return &LimitJSON{Permits: l.Permits, Owner: l.Owner, Since: l.Since.UTC()}
}

// LimitsToJSON converts limits, with their names. The result is never nil.
func LimitsToJSON(limits []sema.Limit) []LimitJSON {
	all := []LimitJSON{}
	for _, l := range limits {
		shown := LimitToJSON(&l)
		shown.Name = l.Name
		all = append(all, *shown)
	}
	return all
}

type limitRequest struct {
	Name    string  `json:"name"`
	Owner   string  `json:"owner"`
	Limit   *int    `json:"limit"` // a missing or null value must not pause the name
	Clear   bool    `json:"clear"`
	Attempt *string `json:"attempt"`
}

// limitChangeJSON describes a [sema.LimitChange].
type limitChangeJSON struct {
	Name        string     `json:"name"`
	Previous    *LimitJSON `json:"previous,omitempty"`
	Repeated    bool       `json:"repeated,omitempty"`
	Holding     int        `json:"holding"`
	Waiting     int        `json:"waiting"`
	PermitLimit int        `json:"permitLimit,omitempty"`
}

// LimitChangeToJSON converts a change to the value that the HTTP API encodes as JSON.
func LimitChangeToJSON(name string, change sema.LimitChange) any {
	return limitChangeJSON{Name: name, Previous: LimitToJSON(change.Previous), Repeated: change.Repeated,
		Holding: change.Holding, Waiting: change.Waiting, PermitLimit: change.PermitLimit}
}

// limit sets or clears a limit.
func (a *api) limit(r *http.Request, req *limitRequest) (response, error) {
	op := a.newOperation(a.Backend(r))
	op.priority = wire.PriorityOperator
	in, err := req.toWire(op.backend.Identity(), r.RemoteAddr)
	if err != nil {
		return response{}, err
	}
	change, err := invoke(r.Context(), &op, op.backend.SetLimit, in)
	return response{status: http.StatusOK, body: LimitChangeToJSON(req.Name, change)}, op.result(err)
}

// toWire converts and validates the request. Without an idempotency key, it chooses one for this node's own retries.
//
// The attempt depends on the whole request, so that a key that is reused for another change does not suppress that change.
func (req *limitRequest) toWire(caller, from string) (wire.LimitRequest, error) {
	key := rand.Text()
	if req.Attempt != nil {
		key = *req.Attempt
	}
	value := "clear"
	if req.Limit != nil {
		value = strconv.Itoa(*req.Limit)
	}
	in := wire.LimitRequest{Name: req.Name, Owner: cmp.Or(req.Owner, defaultOwner(caller, from)), Permits: req.Limit, Clear: req.Clear,
		Attempt: sema.Attempt{Client: clientOf("sema limit", caller, req.Owner, req.Name, value, key), Seq: 1, LowestOpen: 1}}
	return in, errors.Join(in.Validate(), validateAttempt(key))
}

type limitsRequest struct {
	Prefix string `json:"prefix"`
}

type limitsJSON struct {
	Limits []LimitJSON `json:"limits"`
}

func (a *api) limits(r *http.Request, req *limitsRequest) (response, error) {
	in := wire.LimitsRequest{Prefix: req.Prefix}
	if err := in.Validate(); err != nil {
		return response{}, err
	}
	op := a.newOperation(a.Backend(r))
	limits, err := invoke(r.Context(), &op, op.backend.Limits, in)
	return response{status: http.StatusOK, body: limitsJSON{LimitsToJSON(limits)}}, err
}
