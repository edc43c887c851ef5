// Package datadir manages a node's data directory: its ownership, its integrity checks, and the
// operations that run while the node is stopped.
//
//	node.json   the node and cluster that the directory belongs to; see [Founding]
//	raft.db     term and vote, and the log if it is stored in BoltDB; the process
//	            that has this file open owns the directory
//	wal/        the log, if it is stored in a WAL
//	snapshots/  the two newest snapshots
//	history/    the locks that have ended; see package history
//	restoring   present while a backup is being restored; see [Restore]
//
// A node starts with [Claim] and [Open]. [Restore] creates a directory from a backup, [Backup] does
// the reverse, and [Convert] moves the log from one store to the other.
//
// Damaged data is rejected rather than repaired, because a node that forgets its votes or
// acknowledged entries could let two clients hold the same lock.
//
// # Crash recovery
//
// At startup, a node repairs only what a crash or power cut can leave behind:
//
//   - If the last append is torn (a bad checksum and a zero sector), it was never acknowledged. The node
//     zeroes it and logs a message.
//   - If the last append is complete but may be unsynced, the node rewrites and syncs it.
//   - If a full segment has no listed successor, the node creates one.
//   - If an interrupted snapshot installation left a log that ends before the snapshot or diverges from
//     it, the node deletes the log.
//   - If a snapshot is unfinished, or lacks metadata and has two successors, the node deletes it.
//
// docs/formats.md lists the damage that keeps a node from starting, and the damage that it cannot detect.
//
// # Fields of node.json
//
//	format        1: BoltDB log; 2: WAL; 3: the node joined an existing cluster
//	nodeId        the node
//	clusterName   the cluster name
//	peers         the initial members
//	clusterId     the bootstrap ID
//	bootstrapped  the log was written, so a missing log means data loss
//	logStore      the log store; omitted for boltdb
//	incarnation   16 random bytes that identify this disk
//	founders      the initial members and their incarnations, once all are known
//	joined        whether the node joined
//	admitted      the log entry that admitted it
//	restored      the backup's SHA-256, the token generation, and what the restore omitted
//
// # Cluster IDs
//
// Each ID is the first half of the SHA-256 of these values, joined by newlines:
//
//   - The bootstrap ID: the cluster name and the initial member list. After a restore, a third value
//     follows: the backup's SHA-256 in hex, "/", the generation, and "/no holds" if locks were omitted.
//   - The cluster ID in the peer handshake: the bootstrap ID in hex, and the founders.
package datadir
