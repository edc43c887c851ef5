package fence

import (
	"errors"
	"fmt"
	"net/http"

	"github.com/semanode/sema"
)

var (
	// ErrStale means that the resource has seen a higher token, so another client has since
	// acquired the lock. Nothing was changed. The token will never be accepted again: stop the work
	// and acquire the lock again.
	ErrStale = errors.New("fence: stale token: another client has since acquired the lock, acquire it again")
	// ErrMissing means that the request has no token. Nothing was changed.
	ErrMissing = fmt.Errorf("fence: no token: send the lock's fencing token in the %s header", Header)
)

// Status returns the HTTP status code for an error from this package. [Require] and [Gate] use it,
// and so should handlers that get [ErrStale] from their database.
//
//   - nil: 200 OK.
//   - [ErrMissing]: 428 Precondition Required, which RFC 6585, section 3, defines for servers that
//     require conditional requests to prevent lost updates.
//   - [sema.ErrInvalid]: 400 Bad Request. The token or resource name is malformed.
//   - [ErrStale]: 412 Precondition Failed (RFC 9110, section 15.5.13). 409 Conflict would invite
//     the client to resolve the conflict and retry, but a stale token can never succeed.
//   - Any other error: 503 Service Unavailable. The highest token could not be read or stored, or
//     the request ended while it was waiting.
func Status(err error) int {
	switch {
	case err == nil:
		return http.StatusOK
	case errors.Is(err, ErrStale):
		return http.StatusPreconditionFailed
	case errors.Is(err, ErrMissing):
		return http.StatusPreconditionRequired
	case errors.Is(err, sema.ErrInvalid):
		return http.StatusBadRequest
	default:
		return http.StatusServiceUnavailable
	}
}

// writeError responds to a rejected request. It hides errors from the store, which may contain
// addresses and user names. To log those, wrap the [Store].
func writeError(w http.ResponseWriter, err error) {
	code := Status(err)
	text := err.Error()
	if code == http.StatusServiceUnavailable {
		text = "fence: cannot check the token; nothing was written, try again"
	}
	http.Error(w, text, code)
}

func staleError(resource string, incoming, kept list) error {
	return fmt.Errorf("%w (resource %q, token %d, highest seen %d)", ErrStale, resource, incoming[0], kept[0])
}

func checkResource(resource string) error {
	var invalid *sema.InvalidError
	if errors.As(sema.ValidateName(resource), &invalid) {
		invalid.Field = "resource"
		return invalid
	}
	return nil
}
