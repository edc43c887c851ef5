// Package datadir manages a node's data directory: its ownership, its integrity checks, and the
// operations that run while the node is stopped.
//
//	node.json     the node and cluster that the directory belongs to; see [BootstrapRecord]
//	raft.db       term and vote, and the log if it is stored in BoltDB; the process
//	              that has this file open owns the directory; the key SemaQuarantined,
//	              if present, holds the reason why no node may start here
//	wal/          the log, if it is stored in a WAL: segments <first index>-<id>.wal,
//	              the preallocated next, and a reserve for a full disk; see package disklog
//	snapshots/    the two newest snapshots, each a meta.json and a state.bin with a CRC-64;
//	              anything there without a snapshot's name is ignored
//	history/      the locks that have ended; see package history
//	restoring     present while a backup is being restored; see [Restore]
//	data-missing  left by a node whose data disappeared while it ran; see [MissingMark]
//
// A restore holds a lock on the file restoring. If node.json exists, the node deletes that file at startup;
// otherwise the next restore empties the directory.
//
// A node starts with [Claim] and [Open]. [Restore] creates a directory from a backup, [Backup] does
// the reverse, and [Convert] moves the log from one store to the other.
//
// Damaged data is rejected rather than repaired, because a node that forgets its votes or
// acknowledged entries could let two clients hold the same lock. An error of permissions or resources is never
// reported as damage.
//
// # Crash recovery
//
// At startup, a node verifies all of its data, because Raft would silently skip a corrupt snapshot, trust an altered
// index, or panic on a bad entry. That includes every page and both meta pages of raft.db, because bbolt would
// silently roll back the last transaction. The node repairs only what a crash or power cut can leave behind:
//
//   - If the last append is torn (a bad checksum and a zero sector), it was never acknowledged. The node
//     zeroes it and logs a message.
//   - If the last append is complete but may be unsynced, the node rewrites and syncs it.
//   - If a full segment has no listed successor, the node creates one.
//   - If an interrupted snapshot installation left a log that ends before the snapshot or diverges from
//     it, the node deletes the log.
//   - If a snapshot is unfinished, or lacks metadata and has two successors, the node deletes it.
//
// It refuses to start if:
//
//   - an append fails its checksum, unless it is the last append and contains an all-zero sector;
//   - the last append has invalid framing (the error names the file and offset);
//   - a segment is missing, truncated, from another log, or has another segment's index;
//   - the segment table is missing or fails its checksum;
//   - the log ends before the index recorded at the last clean shutdown or segment rotation; or
//   - terms in the log decrease, or exceed the term in raft.db.
//
// docs/internals/formats.md lists the damage that a node cannot detect.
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
//	namespace     the namespace in which the cluster was bootstrapped
//
// # Cluster IDs
//
// Each ID is the first half of the SHA-256 of these values, joined by newlines:
//
//   - The bootstrap ID: the cluster name and the initial member list. After a restore, a third value
//     follows: the backup's SHA-256 in hex, "/", the generation, and "/no holds" if locks were omitted.
//   - The cluster ID in the peer handshake: the bootstrap ID in hex, and the founders.
package datadir
