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
package datadir
