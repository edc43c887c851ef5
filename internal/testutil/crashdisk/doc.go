// Package crashdisk provides a test disk that loses data as in a power failure. The disk is a file
// served through FUSE, with an ext4 file system mounted on it through a loop device, so real processes
// can use it. Like a disk with a write cache, it keeps everything that was flushed. Each 512-byte
// sector written since the last flush is either old or new after a power failure. The effect on files
// follows from ext4's journal and barriers.
//
// A simulated power failure does not affect running processes. It produces an image of what the disk
// would contain, and they keep running until the test kills them.
package crashdisk
