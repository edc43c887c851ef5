package fence

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
)

// Header is the HTTP header that carries the sender's fence. It must appear only once. For an
// exclusive lock, the value is the fencing token: a decimal number from 1 to 18446744073709551615
// without a sign, spaces or leading zeros. With concurrent holders, it is a comma-separated list of
// such numbers in descending order. Servers of versions that support only single tokens reject a
// list with 400.
const Header = "Sema-Token"

// SetHeader sets [Header] to the fencing token of an exclusive lock, [sema.Info.Token], replacing
// any existing value. Zero means that no lock is held, and the server rejects it.
//
// If the lock can have concurrent holders, use [SetFence]. The server treats a single token as an
// exclusive lock and would reject the other holders.
func SetHeader(r *http.Request, token uint64) {
	r.Header.Set(Header, strconv.FormatUint(token, 10))
}

// SetFence sets [Header] to the sender's fence, [sema.Info.Fence], replacing any existing value. It
// works for every kind of lock. An empty fence means that no lock is held, and the server rejects
// it.
func SetFence(r *http.Request, fence string) { r.Header.Set(Header, fence) }

// Require returns a handler that calls next only for requests with a well-formed token or fence,
// which next can get with [FromContext] or [FenceFromContext]. It responds with 428 if the header
// is missing, and with 400 if it is malformed, zero, too large or repeated; see [Status].
//
// Require does not compare tokens. It is for handlers whose database does so in the same statement
// or transaction as the write; see [Advance]. Otherwise use a [Gate].
func Require(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fence, err := parse(r.Header.Values(Header))
		if err != nil {
			writeError(w, err)
			return
		}
		next.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), fenceKey{}, fence)))
	})
}

// FromContext returns the request's fencing token in a handler behind [Require] or a [Gate].
// Elsewhere it returns 0 and false. If the request carries a fence with several numbers, token is
// the first.
func FromContext(ctx context.Context) (token uint64, ok bool) {
	fence, ok := ctx.Value(fenceKey{}).(list)
	if !ok {
		return 0, false
	}
	return fence[0], true
}

// FenceFromContext is like [FromContext] but returns the whole fence, as the client sent it.
func FenceFromContext(ctx context.Context) (fence string, ok bool) {
	l, ok := ctx.Value(fenceKey{}).(list)
	return l.String(), ok
}

type fenceKey struct{}

func parse(values []string) (list, error) {
	switch len(values) {
	case 0:
		return nil, ErrMissing
	case 1:
		return parseList(Header, values[0])
	default:
		return nil, malformed(Header, fmt.Sprintf("(%d headers)", len(values)))
	}
}
