package httpapi

import (
	"cmp"
	"errors"
	"net/http"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/wire/identity"
)

type errorJSON struct {
	Error errorDetails `json:"error"`
}

type errorDetails struct {
	Code    string `json:"code"`
	Message string `json:"message"`
	Field   string `json:"field,omitempty"`  // the first invalid field
	Reason  string `json:"reason,omitempty"` // why a lock can no longer be renewed
}

// errorCodes maps errors to their code and HTTP status. The first matching row wins. An unknown outcome
// comes first, because it must not look like a failure, whatever its cause. If message is empty, the
// error's own text is used.
var errorCodes = []struct {
	sentinel error
	code     string
	status   int
	message  string
}{
	{sema.ErrOutcomeUnknown, "OUTCOME_UNKNOWN", http.StatusGatewayTimeout, ""},
	{sema.ErrInvalid, "INVALID", http.StatusBadRequest, ""},
	{identity.ErrTemporary, "CLOSED", http.StatusServiceUnavailable, ""},
	{sema.ErrUnauthenticated, "UNAUTHENTICATED", http.StatusUnauthorized, ""},
	{sema.ErrDenied, "DENIED", http.StatusForbidden, ""},
	{sema.ErrNotFound, "NOT_FOUND", http.StatusNotFound, "the lock is not held"},
	{sema.ErrNotHeld, "NOT_HELD", http.StatusConflict, "no lock is held with this token: stop any work that depends on it"},
	{sema.ErrAttemptFinished, "ATTEMPT_FINISHED", http.StatusGone,
		"the lock for this attempt has already been released or has expired: use a new attempt value to acquire again"},
	{sema.ErrLimit, "LIMIT", http.StatusTooManyRequests, ""},
	{sema.ErrUpgrading, "UPGRADING", http.StatusNotImplemented, ""},
	{sema.ErrOverloaded, "OVERLOADED", http.StatusServiceUnavailable, ""},
	{sema.ErrClosed, "CLOSED", http.StatusServiceUnavailable, "this node is shutting down: retry, on another node if possible"},
	{sema.ErrNotLeader, "NOT_LEADER", http.StatusServiceUnavailable, ""},
	{sema.ErrNoLeader, "NOT_LEADER", http.StatusServiceUnavailable, ""},
	{sema.ErrMembership, "NOT_LEADER", http.StatusServiceUnavailable, ""}, // this node is not a member, but another may be
}

// fieldNames translates the field names that differ between gRPC and HTTP.
var fieldNames = map[string]string{"at least": "atLeast", "at most": "atMost", "page_token": "after"}

// retryUnavailable is the Retry-After value of a 503 response. Most elections finish within this time.
const retryUnavailable = time.Second

// requestError is an error that is specific to HTTP.
type requestError struct {
	status        int
	code, message string
}

func (e *requestError) Error() string { return e.message }

func errorResponse(err error) response {
	details := errorDetails{Code: "INTERNAL", Message: err.Error()}
	reply := response{status: http.StatusInternalServerError}
	var own *requestError
	var unknown *unknownFieldError
	switch {
	case errors.As(err, &own):
		reply.status = own.status
		details.Code = own.code
	case errors.As(err, &unknown):
		reply.status = http.StatusBadRequest
		details.Code = "INVALID"
		details.Field = unknown.name
	default:
		for _, row := range errorCodes {
			if errors.Is(err, row.sentinel) {
				reply.status = row.status
				details.Code = row.code
				details.Message = cmp.Or(row.message, details.Message)
				break
			}
		}
	}
	if invalid, ok := errors.AsType[*sema.InvalidError](err); ok && details.Code == "INVALID" {
		details.Field = cmp.Or(fieldNames[invalid.Field], invalid.Field)
	}
	var renewal *sema.CutoffError
	var grant grantCutOffError
	switch {
	case details.Code == "NOT_HELD" && errors.As(err, &renewal):
		details.Reason = renewal.Reason.String()
		details.Message = renewal.Error() + ": stop the work, then release the lock"
	case details.Code == "ATTEMPT_FINISHED" && errors.As(err, &grant):
		details.Reason = grant.reason.String()
		details.Message = err.Error()
	}
	var limit *sema.LimitError
	switch {
	case errors.As(err, &limit):
		reply.retryAfter = limit.RetryAfter
	case reply.status == http.StatusServiceUnavailable:
		reply.retryAfter = retryUnavailable
	}
	reply.body = errorJSON{details}
	return reply
}
