// Package history records the locks that end on a node, and answers queries about them. It is outside the
// replicated state: every node records what it applies, and reports what it missed as gaps.
//
// The state machine passes ended locks to a bounded inbox. A background writer decides whether each gets a
// record or is added to a summary (policy.go), and appends blocks of both (block.go) to the files of two
// streams (store.go). The quiet stream has the records of names that stay within their allowance. The busy
// stream has everything else. Each stream has its own share of the space, and exceeds it only while the other leaves
// space free (retention.go), so a busy name cannot displace a quiet one. Waits that end without a grant are always
// summarized.
//
// The manifest (manifest.go) commits the blocks, together with the log index up to which they are complete.
// After a restart, the recorder ignores the entries up to that index and records the later ones again.
//
// # Format
//
// The streams are series of append-only files named quiet-<number> and busy-<number>. A file is a sequence of
// blocks, which block.go defines.
//
// The file named manifest is "SEMH", the format version (1), a CRC-32C and JSON with the files, their committed
// sizes, the gaps, the pauses, the log index and the identity of the data directory. It is replaced by rename after
// blocks are written: every minute, every 64 KiB and before a snapshot. Nothing is synced. The node skips a damaged
// file or one of a newer version with a warning, and reports a gap unless the log still has the entries.
//
// History does not use bbolt, which can panic on a damaged page, risks the whole file in a power failure unless
// it syncs, and never returns space to the file system. An LSM store such as Pebble or Badger would add
// compactions that compete with the log for the disk, although history only appends and deletes its oldest data.
package history
