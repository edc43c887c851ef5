// Package history records the locks that end on a node, and answers queries about them. It is outside the
// replicated state: every node records what it applies, and reports what it missed as gaps.
//
// The state machine passes ended locks to a bounded inbox. A background writer decides whether each gets a
// record or is added to a summary (policy.go), and appends blocks of both (block.go) to the files of two
// streams (store.go). The quiet stream has the records of names that stay within their allowance. The busy
// stream has everything else and its own share of the space, so a busy name cannot displace a quiet one.
//
// The manifest (manifest.go) commits the blocks, together with the log index up to which they are complete.
// After a restart, the recorder ignores the entries up to that index and records the later ones again.
package history
