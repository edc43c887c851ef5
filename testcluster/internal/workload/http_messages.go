package workload

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/testkit/oracle"
)

// The JSON types in this file follow docs/clients/http.md, and deliberately share no code with the server.

type httpRequest struct {
	op oracle.Op
	// call is the ID of op if it is an acquire or changes a limit, which its worker records. Otherwise it is 0, and
	// each request is recorded as a separate op.
	call    int
	kind    oracle.Kind // differs from op.Kind if the request cancels an acquire
	attempt oracle.AttemptKind
	key     attemptJSON
	wait    time.Duration
	retry   bool
	copy    bool
}

type attemptJSON struct {
	Client     string `json:"client,omitempty"`
	Attempt    string `json:"attempt,omitempty"`
	LowestOpen uint64 `json:"lowestOpen,omitempty"`
}

type requestJSON struct {
	attemptJSON
	partJSON
	Token   uint64     `json:"token,omitempty,string"`
	Owner   string     `json:"owner,omitempty"`
	Timeout string     `json:"timeout,omitempty"`
	Wait    string     `json:"wait,omitempty"`
	Retry   bool       `json:"retry,omitempty"`
	AtLeast string     `json:"atLeast,omitempty"`
	AtMost  string     `json:"atMost,omitempty"`
	Also    []partJSON `json:"also,omitempty"`
	Grace   string     `json:"grace,omitempty"`
	Limit   *int       `json:"limit,omitempty"`
	Clear   bool       `json:"clear,omitempty"`
}

type partJSON struct {
	Name    string `json:"name"`
	Permits int    `json:"permits,omitempty"`
	Weight  int    `json:"weight,omitempty"`
	Shared  bool   `json:"shared,omitempty"`
}

// encode returns the method, path and body of the request. Equal requests have the same bytes.
func (r httpRequest) encode() (method, path string, body []byte) {
	fields := requestJSON{attemptJSON: r.key, partJSON: partJSON{Name: r.op.Name}, Token: r.op.Token}
	switch r.kind {
	case oracle.Get:
		return http.MethodGet, "/v1/get?name=" + url.QueryEscape(r.op.Name), nil
	case oracle.Touch:
		path = "/v1/touch"
	case oracle.Release:
		path = "/v1/release"
	case oracle.Force:
		path = "/v1/force-release"
	case oracle.Revoke:
		path = "/v1/revoke"
		fields.Grace = r.op.Grace.String()
	case oracle.SetLimit:
		path = "/v1/limit"
		fields.Owner = r.op.Owner
		fields.Limit = &r.op.Permits
	case oracle.ClearLimit:
		path = "/v1/limit"
		fields.Clear = true
	default:
		path = "/v1/acquire"
		terms := r.op.Terms
		fields.Owner = r.op.Owner
		fields.Timeout = r.op.Timeout.String()
		fields.Wait = r.wait.String()
		fields.Retry = r.retry
		fields.Permits = terms.Permits
		fields.Weight = terms.Weight
		fields.Shared = terms.Shared
		fields.AtLeast = terms.AtLeast.String()
		fields.AtMost = terms.AtMost.String()
		for p := range terms.Also.All() {
			fields.Also = append(fields.Also, partJSON(p))
		}
	}
	body, _ = json.Marshal(fields) // cannot fail for this type
	return http.MethodPost, path, body
}

// responseJSON has the fields of all responses.
type responseJSON struct {
	Status      sema.Status
	Name        string
	Owner       string
	Token       uint64 `json:",string"`
	Slots       []int
	Holder      string
	HolderToken uint64 `json:",string"`
	Holders     []struct {
		Owner       string
		HolderToken uint64 `json:",string"`
		Finished    bool
	}
	Also []struct {
		Slots []int
		Fence string
	}
	Cutoff struct{ Reason string }
	Error  struct{ Code, Message, Reason string }
}

// cutoffReasons translates the reason of a cutoff.
var cutoffReasons = map[string]sema.CutoffReason{"maximum": sema.MaxHoldTime, "revoked": sema.Revoked}

// httpResponse is a decoded response. The zero value means that none arrived.
type httpResponse struct {
	Status int
	Code   string // the error code or acquire status or, without a response, the transport's error
	Token  uint64
	body   responseJSON
	// canceled is set if the caller canceled its numbered attempt.
	canceled bool
}

func newHTTPResponse(status int, body responseJSON) httpResponse {
	res := httpResponse{Status: status, Code: body.Error.Code, Token: cmp.Or(body.Token, body.HolderToken), body: body}
	if body.Status.Valid() {
		res.Code = body.Status.String()
	}
	return res
}

// definite reports whether the response is a result, so that the request need not be retried.
func (r httpResponse) definite() bool {
	return r.Status == http.StatusOK || r.Status == http.StatusConflict || r.Status == http.StatusGone
}

// outlasting reports whether the request was rejected by a quota or the feature level, which an immediate
// retry would not overcome.
func (r httpResponse) outlasting() bool {
	overQuota := r.Status == http.StatusTooManyRequests && strings.Contains(r.body.Error.Message, "limit reached")
	return r.Status == http.StatusNotImplemented || overQuota
}

// backoff returns how long to wait before a retry.
func (r httpResponse) backoff() time.Duration {
	if r.Status == http.StatusServiceUnavailable {
		return time.Second // Retry-After
	}
	return 200 * time.Millisecond
}

var errAttemptCanceled = errors.New("the caller canceled the attempt")

// result translates the response to the result of op in a history.
func (r httpResponse) result(op oracle.Op) (oracle.Outcome, sema.Info, error) {
	failure := fmt.Errorf("%d %s %s", r.Status, r.Code, r.body.Error.Message)
	cutoff := &sema.CutoffError{Reason: cutoffReasons[r.body.Error.Reason]}
	switch {
	case r.canceled:
		return oracle.Failed, sema.Info{}, fmt.Errorf("%w after %w", errAttemptCanceled, failure)
	case r.Status == http.StatusOK:
		return r.success(op)
	case r.Code == "NOT_HELD" && cutoff.Reason != 0:
		return oracle.Failed, sema.Info{}, cutoff
	case r.Status == http.StatusGone && cutoff.Reason != 0: // the lock stays until it expires
		return oracle.Unknown, sema.Info{}, cutoff
	case r.Code == "NOT_FOUND":
		return oracle.Failed, sema.Info{}, sema.ErrNotFound
	case r.Code == "NOT_HELD":
		return oracle.Failed, sema.Info{}, sema.ErrNotHeld
	case r.Status == http.StatusConflict && op.Kind == oracle.Wait: // the holder may be out of date
		return oracle.Failed, sema.Info{}, sema.ErrHeld
	case r.Status == http.StatusConflict:
		info := sema.Info{Status: r.body.Status, Name: r.body.Name, Owner: r.body.Holder, Token: r.body.HolderToken}
		info.SetSharing(sema.Sharing{Finished: true}) // it may be: a rejection does not include that field
		return oracle.OK, info, nil
	case r.Status == http.StatusGone, r.Status == http.StatusServiceUnavailable, r.Status == http.StatusTooManyRequests,
		r.Status == http.StatusNotImplemented:
		return oracle.Failed, sema.Info{}, failure
	}
	return oracle.Unknown, sema.Info{}, failure
}

// success translates a 200 response.
func (r httpResponse) success(op oracle.Op) (oracle.Outcome, sema.Info, error) {
	info := sema.Info{Status: r.body.Status, Name: r.body.Name, Owner: r.body.Owner, Token: r.body.Token}
	switch {
	case op.Kind == oracle.Release, op.Kind == oracle.Force, op.Kind == oracle.Revoke:
		info = sema.Info{}
	case op.Kind == oracle.Get && len(r.body.Holders) == 0:
		return oracle.Failed, sema.Info{}, sema.ErrNotFound
	case op.Kind == oracle.Get:
		first := r.body.Holders[0]
		info.Owner = first.Owner
		info.Token = first.HolderToken
		info.SetSharing(sema.Sharing{Finished: first.Finished})
	case op.Kind == oracle.Touch:
		info.SetCutoff(sema.Cutoff{Reason: cutoffReasons[r.body.Cutoff.Reason]})
	default:
		var slots, fences []string
		for _, p := range r.body.Also {
			slots = append(slots, joinSlots(p.Slots))
			fences = append(fences, p.Fence)
		}
		info.SetSharing(sema.Sharing{Terms: op.Terms.Canonical(), // a grant does not repeat the options
			Slots: joinSlots(r.body.Slots), AlsoSlots: strings.Join(slots, ";"), AlsoFences: strings.Join(fences, ";")})
	}
	return oracle.OK, info, nil
}

func joinSlots(slots []int) string {
	texts := make([]string, len(slots))
	for i, slot := range slots {
		texts[i] = strconv.Itoa(slot)
	}
	return strings.Join(texts, ",")
}
