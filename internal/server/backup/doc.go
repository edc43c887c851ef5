// Package backup reads and writes backup files. The reader treats its input as untrusted, because a file may be corrupt or
// malicious. Package cluster exports [Summary], so its fields are part of the public API.
//
// A backup file wraps a snapshot of package fsm. See docs/operating/backup.md for the procedures. Use
// [client.Client.Save] to back up a running cluster, [cluster.SaveDirectory] to back up a stopped
// node, and [cluster.Restore] to create a cluster from a backup.
//
// # Format
//
// Integers are big endian.
//
//	8 bytes   "SEMABKUP"
//	4 bytes   format version: 1
//	4 bytes   header length, at most 64 KiB
//	variable  sema.v1.BackupHeader, with at most 100 members; readers skip unknown fields
//	repeated  4 bytes of frame length, then that many bytes of the snapshot
//	4 bytes   zero, marking the end of the frames
//	32 bytes  SHA-256 of all preceding bytes, which ends the file and identifies the backup
//
// A frame has 1 byte to 1 MiB, and writers use at most 64 KiB.
//
// A reader verifies the checksum, validates the snapshot and compares it with the header. It rejects
// duplicate tokens outside a multi-lock, out-of-range TTLs, and values that could overflow: a last
// token above 2^63 - 1, or an index, term, clock or ticket number of 2^62 or more. Every node of a
// restored cluster starts from a snapshot with the backup's index and term.
//
// [client.Client.Save]: https://pkg.go.dev/github.com/semanode/sema/client#Client.Save
// [cluster.SaveDirectory]: https://pkg.go.dev/github.com/semanode/sema/cluster#SaveDirectory
// [cluster.Restore]: https://pkg.go.dev/github.com/semanode/sema/cluster#Restore
package backup
