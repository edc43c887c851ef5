// Package wire defines the requests and responses of a node, the [Backend] interface that serves
// them, and their encoding for gRPC.
//
// A request with lock options omits the usual TTL field, so that an old node rejects it instead of
// granting an exclusive lock. A maximum hold time or further names move the TTL once more, for the
// same reason.
package wire
