// Package crashdisk is a disk for tests that can lose data as in a power cut. It is a file that the
// kernel reads and writes through FUSE. Mounted over a loop device, with a file system on it, it
// serves real processes. Like a disk with a write cache, it keeps everything that was flushed; of
// what was written since the last flush, each sector of 512 bytes is either new or old after a
// power cut. What that means for files is decided by ext4's own journal and barriers.
//
// A simulated power cut does not disturb the processes: it yields an image of what the disk would
// contain, and they run on until the test kills them.
package crashdisk
