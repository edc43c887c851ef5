// Package memdisk is the disk of a simulated machine. A [Disk] outlives the node that uses it. Each run
// of a node uses a handle from [Disk.Open]. Tests inject faults into the disk while the node runs.
//
// # Model
//
// A write first goes to volatile memory, like the page cache, where it is immediately visible to
// readers. A sync then makes all earlier writes durable. Every write operation (StoreLogs, DeleteRange,
// Set, SetUint64, and Close of a snapshot sink) returns after its sync:
//
//	gate → write latency → stall → write → sync latency → stall → sync → return
//
// Reads, and Create and Write of a snapshot, pass only the gate and the stall. [Disk.Cut] either keeps
// all unsynced writes or discards all of them. Keeping them simulates a killed process, or a kernel
// that wrote its cache back in time, and makes them durable. Discarding them simulates a power failure.
//
// Operations are atomic, like bbolt transactions. A snapshot exists once its sink is closed, and an
// unfinished one disappears with its handle.
//
// # Limits of the model
//
// The package does not simulate torn or reordered writes (a cut never keeps only one of two unsynced
// writes), corrupted data, failed or slow reads, limited capacity, or queueing. Operations do not wait
// for each other, and a sync takes the same time regardless of how much was written.
//
// # Time
//
// Handles block only on channels and timers, with no mutex held, and start no goroutines. A Disk
// therefore works both in real time and in a testing/synctest bubble, where it must also be created.
// Without faults, an operation costs a mutex and a copy.
//
// # Real disks
//
// [Disk.Wrap] injects the same faults in front of a real disk. A real disk syncs every write, so a cut
// ends the handle but loses nothing.
package memdisk
