package transport

import (
	"context"
	"io"

	"google.golang.org/grpc"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/transport/semav1"
)

// Account identifies the quota that a lock or waiter counts toward, and its limits. The limits come
// from the access rules of the node that the client called, at the time of the call. Zero means no
// limit.
type Account = wire.Account

// AcquireRequest is a request to acquire a semaphore. The same type is used from the client to the
// leader's proposer. A new field must be added here, to [Call], and to the encoding and decoding
// functions in this file; no other code in this package depends on the fields.
type AcquireRequest = wire.AcquireRequest

// Backend is the interface that a node provides to its clients. It resembles [sema.Service], but
// callers identify a lock by its token, because a node keeps no per-caller sessions. Its methods
// are safe for concurrent use and return when ctx is done. On a node that is not the leader, they
// change nothing and return [sema.NotLeaderError].
type Backend = wire.Backend

// TouchRequest renews the lock with the given token.
type TouchRequest = wire.TouchRequest

// MaxTouches is the maximum number of locks in a [TouchAllRequest].
const MaxTouches = wire.MaxTouches

// TouchAllRequest renews many locks.
type TouchAllRequest = wire.TouchAllRequest

// HoldID identifies one grant of a lock.
type HoldID = wire.HoldID

// TouchOutcome is the result of one renewal in a [TouchAllRequest].
type TouchOutcome = wire.TouchOutcome

// ReleaseRequest releases the lock with the given token. If Token is 0 and Attempt has a Seq, the
// request cancels that attempt instead: it removes the waiter, releases any grant and prevents a
// later one.
type ReleaseRequest = wire.ReleaseRequest

// ForceReleaseRequest revokes the lock with the given token, regardless of who holds it. Because it
// includes the token, a repeated request cannot revoke a later lock.
type ForceReleaseRequest = wire.ForceReleaseRequest

// GetRequest requests the holders of a semaphore.
type GetRequest = wire.GetRequest

// GetResult describes the holders and waiters of a semaphore.
type GetResult = wire.GetResult

// ListRequest requests one page of the held semaphores whose names start with Prefix, sorted by
// name.
type ListRequest = wire.ListRequest

// MaxWithin is the maximum length of ListRequest.Within.
const MaxWithin = wire.MaxWithin

// ListResult is one page of held semaphores.
type ListResult = wire.ListResult

// Forcer is a [Backend] that can count and release locks in bulk. On a node that is not the leader,
// its methods return [sema.NotLeaderError]. Each call processes one page, which takes at most half
// a second.
type Forcer = wire.Forcer

// HoldsRequest selects the locks on names that start with Prefix and sort after After.
type HoldsRequest = wire.HoldsRequest

// HoldsPage is the result for one page of locks.
type HoldsPage = wire.HoldsPage

// TooOldToForce returns the error for a node whose version does not have the Force service. It
// matches [sema.ErrUpgrading].
func TooOldToForce(who string) error { return wire.TooOldToForce(who) }

// Membership is a [Backend] that supports membership changes. Its methods return
// [sema.NotLeaderError] on a node that is not the leader, and [sema.ErrMembership] for a change
// that would be unsafe.
type Membership = wire.Membership

// JoinRequest adds a node to the cluster, or updates a member's address.
type JoinRequest = wire.JoinRequest

// RemoveRequest removes a member.
type RemoveRequest = wire.RemoveRequest

// Saver is a [Backend] that can write backups.
type Saver = wire.Saver

// SaveRequest requests a backup.
type SaveRequest = wire.SaveRequest

// ReceiveSave calls Save and copies the backup to the given writer. It returns the error of the
// call or of a failed write.
func ReceiveSave(c semav1.BackupClient, ctx context.Context, m *semav1.SaveRequest, to io.Writer, opts ...grpc.CallOption) error {
	return wire.ReceiveSave(c, ctx, m, to, opts...)
}

// StatusRequest requests the status of the cluster.
type StatusRequest = wire.StatusRequest

// ClusterStatus is the status of the cluster as seen by one node.
type ClusterStatus = wire.ClusterStatus

// NodeStatus is the status of one node.
type NodeStatus = wire.NodeStatus

// AccessControl describes how access control differs between the nodes of a cluster. Each node
// checks only the calls on its own port, so a cluster is only as secure as its least strict node.
type AccessControl = wire.AccessControl

// AccessControlOf compares the [NodeStatus.Access] values of nodes, keyed by ID. It ignores nodes
// that have no client port or whose value is unknown.
func AccessControlOf(nodes map[string]string) (a AccessControl) { return wire.AccessControlOf(nodes) }

// Room describes a node's memory and disk capacity for locks and waiting calls.
type Room = wire.Room

// Watcher is a [Backend] that streams changes. A node serves watches from its local state, so it
// does not have to be the leader.
type Watcher = wire.Watcher

// EncodedChange is an encoded [semav1.WatchResponse]. It is encoded once and shared by all
// watchers, so it must not be modified. The concatenation of two EncodedChanges is a valid message
// that contains both.
type EncodedChange = wire.EncodedChange

// AppendChange appends the encoding of c to dst.
func AppendChange(dst EncodedChange, c sema.Change) EncodedChange { return wire.AppendChange(dst, c) }

// WatchRequest selects the names to watch.
type WatchRequest = wire.WatchRequest

// ChangeFromWire converts a watch message to a Change.
func ChangeFromWire(m *semav1.WatchResponse) sema.Change { return wire.ChangeFromWire(m) }

// ChangeToWire is the inverse of ChangeFromWire.
func ChangeToWire(c sema.Change) *semav1.WatchResponse { return wire.ChangeToWire(c) }

// Page sizes of [ListRequest].
const (
	DefaultPageSize = wire.DefaultPageSize
	MaxPageSize     = wire.MaxPageSize
)

// The values of [NodeStatus].Access.
const (
	AccessOpen        = wire.AccessOpen
	AccessCertificate = wire.AccessCertificate
	AccessNone        = wire.AccessNone
)
