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
	// ErrOldSnapshot means that a transaction in MySQL or MariaDB read before it called [AdvanceLock],
	// and another fenced transaction has committed since. Its later reads would return outdated rows.
	// The token is still valid: roll back, and retry with AdvanceLock as the first statement.
	ErrOldSnapshot = errors.New("fence: the transaction's snapshot is older than the last fenced commit, so its reads " +
		"would be out of date: roll back and retry, with the token check as the first statement")
)

// StaleError is the error of [AdvanceLock] and [AdvanceFunc] for a stale token. It matches [ErrStale].
type StaleError struct {
	Name        string // the first name of the lock, in sorted order, that has a higher token
	Token       uint64 // the lock's token
	StoredToken uint64 // the higher token in the table
}

func (e *StaleError) Error() string {
	return fmt.Sprintf("fence: stale token %d for %q: the database has token %d. Another client has since acquired the lock: "+
		"roll back, and acquire it again. If new tokens are also rejected, see docs/troubleshooting.md#stale-tokens",
		e.Token, e.Name, e.StoredToken)
}

// Is reports whether target is [ErrStale].
func (e *StaleError) Is(target error) bool { return target == ErrStale }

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

// missingTableError names the connection setting that locates a table, and then the constant that creates it. The
// setting comes first because a second table would accept stale tokens.
func missingTableError(table, setting, schema string, err error) error {
	return fmt.Errorf("fence: the table %s does not exist in the connection's %s: correct that setting if the table is "+
		"elsewhere, because all writers must use one table. Otherwise, create it by running the statement fence.%s: %w",
		table, setting, schema, err)
}

func checkFailedError(name string, err error) error {
	return fmt.Errorf("fence: check the token of %q: %w", name, err)
}

func checkResource(resource string) error {
	if invalid, ok := errors.AsType[*sema.InvalidError](sema.ValidateName(resource)); ok {
		invalid.Field = "resource"
		return invalid
	}
	return nil
}
