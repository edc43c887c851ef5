package wire

import (
	"errors"
	"fmt"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/semanode/sema"
)

// HTTP2Required begins the message with which a node rejects gRPC over HTTP/1.1.
// Clients compare it, so it must not change.
const HTTP2Required = "gRPC requires HTTP/2"

// httpNotFound is how gRPC describes an HTTP response with the status 404.
const httpNotFound = "unexpected HTTP status code received from server: 404"

// NodeLacksMethod reports whether err is the response of a node that does not have the requested method.
// A misconfigured proxy causes the same gRPC code, so only the message distinguishes the two.
func NodeLacksMethod(err error) bool {
	var grpcErr interface{ GRPCStatus() *status.Status }
	if !errors.As(err, &grpcErr) || grpcErr.GRPCStatus().Code() != codes.Unimplemented {
		return false
	}
	message := grpcErr.GRPCStatus().Message()
	overHTTP1 := strings.Contains(message, HTTP2Required)
	noRoute := strings.Contains(message, httpNotFound) || message == "" // a proxy may convert its 404 to a bare gRPC code
	return !overHTTP1 && !noRoute
}

// MissingMethodError returns the error for a call that a node does not have. It matches [sema.ErrUpgrading].
func MissingMethodError(node string) error {
	return fmt.Errorf("%w: %s runs a version that does not have this call", sema.ErrUpgrading, node)
}
