package caller

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/client/rpcclient/nodeconn"
	"github.com/semanode/sema/internal/core/apierror"
	"github.com/semanode/sema/internal/lib/system/errno"
	"github.com/semanode/sema/internal/lib/text/secret"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/identity"
)

// A NoLeaderError means that a call received no response and changed nothing. See [Config.ConvertNoLeader].
type NoLeaderError struct {
	Endpoints []EndpointError // the nodes that were tried, in order
	Cause     error           // why the call gave up
}

// An EndpointError is the last error from one node.
type EndpointError struct {
	Endpoint string // host:port
	Err      error
}

func (e *NoLeaderError) Error() string {
	if errors.Is(e.Cause, errTooLarge) { // a leader may well have responded
		return secret.Hide(fmt.Sprintf("%v; %s", e.Cause, describeEndpoints(e.Endpoints)))
	}
	what := "no leader found"
	if errors.Is(e.Cause, errNoStatus) {
		what = errNoStatus.Error()
	}
	if allLackKey(e.Endpoints) {
		what = "JWT not accepted"
	}
	return secret.Hide(fmt.Sprintf("%s: %v; %s", what, e.Cause, describeEndpoints(e.Endpoints)))
}

// allLackKey reports whether a node has responded, and all that have lack the key of the client's JWT.
func allLackKey(endpoints []EndpointError) bool {
	found := false
	for _, e := range endpoints {
		if strings.Contains(e.Err.Error(), identity.ErrUnknownKey.Error()) {
			found = true
		} else if apierror.Documented(e.Err) && !timedOut(e.Err) {
			return false
		}
	}
	return found
}

// Unwrap returns [sema.ErrNoLeader] and the cause.
func (e *NoLeaderError) Unwrap() []error { return []error{sema.ErrNoLeader, e.Cause} }

func (e EndpointError) Error() string {
	return secret.Hide(fmt.Sprintf("%s (%s)", e.Endpoint, e.reason()))
}

// reason returns the text of Err without gRPC's prefix, and with a hint for common mistakes.
func (e EndpointError) reason() string {
	if _, ok := errors.AsType[*queuedError](e.Err); ok {
		return "request was queued"
	}
	st, ok := status.FromError(e.Err)
	switch {
	case !ok:
		return e.Err.Error()
	case st.Code() == codes.DeadlineExceeded || st.Code() == codes.Canceled:
		return "no response"
	case wire.Refuses(st.Code()):
		return st.Code().String() + ": " + st.Message()
	}
	message := connectionMessage(st)
	for _, hint := range connectionHints {
		if strings.Contains(message, hint.substring) {
			return message + ": " + hint.advice
		}
	}
	return message
}

// connectionMessage returns the message of a gRPC error in the words of Unix, which connectionHints uses.
func connectionMessage(st *status.Status) string {
	return strings.ReplaceAll(errno.Normalize(st.Message()), "connectex: ", "connect: ")
}

// queuedError wraps the error of a Wait whose context expired after the node had reported a queue
// position.
type queuedError struct{ error }

func (e *queuedError) Unwrap() error { return e.error }

// connectionHints maps gRPC's error texts for common mistakes to advice. The mistakes include a wrong
// address, TLS on only one side, and a rejected certificate.
var connectionHints = []struct{ substring, advice string }{
	{refused, `nothing is listening at this address: start the node, or set --endpoints; "semanode dev" starts a local test cluster`},
	{"dial tcp: lookup ", "the host name does not resolve: check --endpoints and DNS"},
	{abandoned, silentAddress},
	{"first record does not look like a TLS handshake", "the node does not use TLS: remove --tls-ca and any https://, or start the node with --tls-cert"},
	{"tls: certificate required", "the node requires a client certificate: set --tls-cert and --tls-key"},
	{"tls: handshake failure", "if the node or proxy requires a client certificate, set --tls-cert and --tls-key"}, // with TLS 1.2
	{"signed by unknown authority", untrusted},
	{"certificate is not trusted", untrusted}, // on macOS
	{"failed to load system roots", untrusted},
	{"tls: unknown certificate authority", "the node does not trust the CA that signed --tls-cert"},
	{"tls: bad certificate", "the node rejected the certificate in --tls-cert"},
	{"tls: expired certificate", "the certificate in --tls-cert has expired or is not yet valid"},
	{"x509: certificate is valid for", "connect to one of these names, or set --tls-server-name node.sema if semanode issued the certificate"},
	{"x509: cannot validate certificate for", "connect to a name in the certificate, or set --tls-server-name node.sema if semanode issued it"},
	{"x509: certificate is not valid for any names", "connect to an address in the certificate, or set --tls-server-name node.sema if semanode issued it"},
	{"error reading server preface: EOF", hungUp},
	{"error reading server preface: read tcp", hungUp},
	{"connection reset by peer", hungUp},
	{"broken pipe", hungUp},
}

// untrusted is the advice for a certificate from an unknown CA.
const untrusted = "the node's certificate is not signed by a CA in --tls-ca, which defaults to the system's CAs"

// hungUp is the advice for a node that closes the connection without a response. gRPC's error text
// varies with what it was doing at that moment.
const hungUp = "the node closed the connection: if it requires TLS, set --tls-ca or use https://; " +
	"if it requires a client certificate, set --tls-cert and --tls-key; also check that this is not its Raft port"

// refused is the error text for an address at which nothing listens.
const refused = "connect: connection refused"

// abandoned is the error text for a connection that the client has closed, because nothing arrived on it.
const abandoned = "use of closed network connection"

// silentAddress is the advice for an address from which nothing arrives.
const silentAddress = "the address does not respond: check --endpoints and any firewall, and that the node is not frozen"

// isSilence reports whether a gRPC error shows only that nothing has arrived.
func isSilence(err error) bool {
	if timedOut(err) || status.Code(err) == codes.Canceled || errors.Is(err, nodeconn.ErrSilent) {
		return true
	}
	text := err.Error()
	return strings.Contains(text, "timed out waiting for a connection") || strings.Contains(text, abandoned)
}

// connectionCause describes a gRPC error briefly, with advice.
func connectionCause(err error) string {
	message := connectionMessage(status.Convert(err))
	for _, hint := range connectionHints {
		if at := strings.Index(message, hint.substring); at >= 0 {
			return strings.TrimSuffix(message[at:], `"`) + ": " + hint.advice
		}
	}
	return message + ": check --endpoints, the TLS settings and any proxy"
}

// describeEndpoints lists the nodes that were tried, with their errors.
func describeEndpoints(endpoints []EndpointError) string {
	if len(endpoints) == 0 {
		return "no node was tried"
	}
	clusterExists := slices.ContainsFunc(endpoints, func(e EndpointError) bool { return apierror.Documented(e.Err) })
	texts := make([]string, len(endpoints))
	for i, e := range endpoints {
		if clusterExists && strings.Contains(e.reason(), refused) { // the advice to start a cluster would mislead
			e.Err = errors.New("connection refused")
		}
		texts[i] = e.Error()
	}
	text := "tried " + strings.Join(texts, ", ")
	if strings.Contains(text, " --endpoints") {
		text += "; in Go, --endpoints is Config.Endpoints"
	}
	if strings.Contains(text, " --tls-") {
		text += "; in Go, the TLS flags are Config.Credentials"
	}
	return text
}
