package identity

import (
	"errors"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/core/apierror"
)

// MaxJWTBytes limits the size of a JWT. It is half of the limit on a request's headers.
const MaxJWTBytes = 8 << 10

// ErrTemporary matches the rejections of credentials that a retry can fix. Clients receive them as CLOSED, which they retry.
// Inside a node they match [sema.ErrUnauthenticated] instead, because the node itself must neither repeat nor forward
// the rejected call.
var ErrTemporary = apierror.WithKind(sema.ErrUnauthenticated, errors.New("sema: the credentials were rejected temporarily: retry"))

// ErrExpired ends a request or stream whose JWT was valid when it began.
var ErrExpired = apierror.WithKind(ErrTemporary, errors.New("sema: the JWT expired during the request: retry with a current one"))

// ErrUnknownKey rejects a JWT whose key the node may not have fetched yet. The Go client matches its text.
var ErrUnknownKey = apierror.WithKind(ErrTemporary,
	errors.New(`sema: the node does not have the key that signed the JWT: retry with a current JWT, and check "semanode status" for warnings`))
