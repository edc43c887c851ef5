// Package disklog keeps raft's log in segment files. It uses hashicorp/raft-wal, with files and a
// table of segments of its own, and with additional checks.
//
// # What is on disk
//
// A log is a directory of segments. Each file gets its full length before it is used: it is filled
// with zeros, synced, and only then listed in the table. The table is one value in the store that
// also has raft's term and vote, so one lock and one check protect all three. The next segment is
// created while the last one fills, see [preallocation]. An append is a single write and fdatasync
// of bytes that are allocated already. So a full disk is noticed when a segment is created, and not
// in the middle of an append.
//
// raft-wal's segments consist of frames. The last frame of each append has a CRC-32C of the append,
// which raft-wal itself verifies only for the last append, and only when it opens the log. So our
// entries have a checksum of their own, see [codec], which is verified whenever an entry is read.
//
// # Format
//
// Segments use the layout of raft-wal 0.4: a 32-byte header (codec 53454d4100000001), frames, then
// zeros. Each frame has an 8-byte header and holds an entry, an index (in a full segment) or a commit.
// A commit follows each append and holds the CRC-32C of everything since the previous commit.
//
// An entry frame holds a little-endian CRC-32C of the remaining fields: index, term and type
// (varints), data and extensions (each prefixed with a varint length), and the append time (15 bytes,
// from time.Time's MarshalBinary).
//
// The table is the value LogSegments in raft.db: a little-endian CRC-32C followed by JSON with the
// format (1), the next ID, an index that the log is known to have reached (Floor), and each segment's
// ID, index range and index offset.
//
// # Problems of raft-wal v0.4.1 that this package avoids
//
//   - If the last segment is missing, raft-wal creates a new, empty one, and so silently loses the
//     entries that were acknowledged in it. This package syncs each segment before the table lists
//     it, so a missing segment is reported as damage. If the table itself is missing, raft-wal
//     deletes all segments. Here the table can only be lost together with the votes.
//   - When raft-wal opens a log, it removes the last append if that does not match its checksum,
//     whether a crash interrupted the append or the data was damaged later. This package removes
//     only what an interrupted append can look like, see [scan.torn].
//   - raft-wal does not check the append before that. And it leaves the data that it removes in the
//     file, so after a second crash it may take that for a part of the log. This package checks all
//     appends, and overwrites removed data with zeros.
//   - If the power fails after the append that fills a segment, and before the table has the next
//     segment, raft-wal can open the log, but never append to it again. This package creates the
//     missing segment when it opens the log.
//   - If raft-wal cannot create the next segment, for example because the disk is full, it only logs
//     the reason, and the next append fails with another error. This package returns the reason.
//   - In raft-wal, a read may fail because entries are removed at the same time and the file is
//     closed. In this package, the read waits.
package disklog
