// Package memdisk is the disk of a simulated machine. A [Disk] outlives the node that uses it; each
// run of a node works through a handle, which [Disk.Open] returns. Tests inject faults into the
// disk while the node works.
//
// # The model
//
// A write goes to volatile memory first, as to the page cache, where every reader sees it at once.
// A sync then makes everything that was written so far durable. Every operation that writes
// (StoreLogs, DeleteRange, Set, SetUint64, Close of a snapshot's sink) returns after its sync:
//
//	gate → latency of the write → write → latency of the sync → sync → return
//	       └ stall                        └ stall
//
// Operations that read, and Create and Write of a snapshot, pass the gate and the stall only. If a
// cut comes between a write and its sync, [Disk.Cut] either keeps all unsynced writes or loses all
// of them. They are kept when only the process was killed, or when the kernel had written its cache
// back in time; they are lost when the power fails. What was kept counts as durable.
//
// An operation is atomic, like a transaction of bbolt: after a cut, either all of it is there or
// nothing. A snapshot exists once its sink was closed; an unfinished one is gone with its handle.
//
// # What it does not model
//
// Torn or reordered writes (a cut never keeps just one of two unsynced writes), damaged data, reads
// that fail or are slow, a full disk, and a queue: operations do not wait for each other, and a
// sync takes the same time however much was written.
//
// # Time
//
// Handles wait on channels and timers only, with no mutex held, and have no goroutines. So a Disk
// works in the virtual time of testing/synctest as well as outside; for use in a bubble, create it
// there. Without faults an operation costs a mutex and a copy.
//
// # Real disks
//
// [Disk.Wrap] puts the same faults in front of a real disk. That one syncs whatever it writes, so a
// cut ends the handle and loses nothing.
package memdisk
