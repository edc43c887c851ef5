// Package wire defines the requests and responses of a node, the [Backend] interface that serves
// them, and their encoding for gRPC. Package transport exports most of its types as aliases, so
// their exported fields and methods are part of the public API.
package wire
