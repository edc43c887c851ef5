package crashdisk

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"

	"golang.org/x/sys/unix"
)

// Disk is a mounted disk.
type Disk struct {
	media
	dir  string
	dev  *os.File
	done sync.WaitGroup // the goroutines that serve the kernel's requests
	// generation is the name of the file that is the disk. Each Load starts another file, so that
	// the kernel does not use its cache of the last one.
	generation uint64
}

// New mounts a disk of the given size in bytes on dir, which must be empty. It requires root and a
// kernel with FUSE.
func New(dir string, size int) (*Disk, error) {
	fd, err := unix.Open("/dev/fuse", unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("/dev/fuse: %w", err)
	}
	d := &Disk{dir: dir, dev: os.NewFile(uintptr(fd), "/dev/fuse"), generation: rootNode}
	options := fmt.Sprintf("fd=%d,rootmode=40700,user_id=0,group_id=0", fd)
	if err := unix.Mount("crashdisk", dir, "fuse", unix.MS_NOSUID|unix.MS_NODEV, options); err != nil {
		return nil, errors.Join(fmt.Errorf("mount FUSE file system: %w", err), d.dev.Close())
	}
	d.Load(emptyImage(size))
	d.done.Go(d.serve)
	return d, nil
}

// Load replaces the content of the disk, which must not be open.
func (d *Disk) Load(image Image) {
	d.load(image)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.generation++
}

// Path is the file that is the disk, until the next Load.
func (d *Disk) Path() string { return filepath.Join(d.dir, fmt.Sprint(d.currentGeneration())) }

// currentGeneration returns the generation. Writes to earlier generations are dropped. They do occur: a
// file system that was unmounted here may still be mounted in a mount namespace that was created in the
// meantime.
func (d *Disk) currentGeneration() uint64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.generation
}

// IgnoreFlush makes the disk confirm flushes without doing them.
func (d *Disk) IgnoreFlush() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.ignoresFlush = true
}

// Close unmounts the disk and waits for its goroutines.
func (d *Disk) Close() error {
	err := unix.Unmount(d.dir, unix.MNT_DETACH)
	d.done.Wait() // the kernel closes the connection once the disk is no longer open
	return errors.Join(err, d.dev.Close())
}

// The part of the FUSE protocol that is used here, with the names of the kernel's
// include/uapi/linux/fuse.h.
const (
	opLookup, opForget, opGetattr, opSetattr                       = 1, 2, 3, 4
	opOpen, opRead, opWrite, opStatfs, opRelease, opFsync, opFlush = 14, 15, 16, 17, 18, 20, 25
	opInit, opOpendir, opReleasedir, opInterrupt, opDestroy        = 26, 27, 29, 36, 38
	opBatchForget                                                  = 42

	rootNode  = 1
	inHeader  = 40
	outHeader = 16
	maxWrite  = 128 << 10
)

var le = binary.LittleEndian

// serve handles the kernel's requests until the file system is unmounted. Only flushes run concurrently
// with other requests.
func (d *Disk) serve() {
	buf := make([]byte, maxWrite+4096)
	for {
		n, err := unix.Read(int(d.dev.Fd()), buf)
		switch {
		case errors.Is(err, unix.EINTR), errors.Is(err, unix.EAGAIN), errors.Is(err, unix.ENOENT): // ENOENT: the request was interrupted
			continue
		case err != nil || n < inHeader: // ENODEV: unmounted
			return
		}
		op := le.Uint32(buf[4:])
		unique := le.Uint64(buf[8:])
		switch op {
		case opForget, opBatchForget, opInterrupt: // these have no reply
		case opFsync:
			d.done.Go(func() {
				d.flush()
				d.reply(unique, nil, 0)
			})
		default:
			body, errno := d.handle(op, le.Uint64(buf[16:]), buf[inHeader:n])
			d.reply(unique, body, errno)
		}
	}
}

func (d *Disk) reply(unique uint64, body []byte, errno unix.Errno) {
	reply := make([]byte, outHeader, outHeader+len(body))
	le.PutUint32(reply, uint32(outHeader+len(body)))
	le.PutUint32(reply[4:], uint32(-int32(errno)))
	le.PutUint64(reply[8:], unique)
	_, _ = unix.Write(int(d.dev.Fd()), append(reply, body...)) // the request may have been interrupted
}

func (d *Disk) handle(op uint32, node uint64, in []byte) (out []byte, errno unix.Errno) {
	switch op {
	case opInit:
		out = make([]byte, 64)
		le.PutUint32(out, 7)
		le.PutUint32(out[4:], 31)
		le.PutUint32(out[8:], le.Uint32(in[8:]))
		le.PutUint32(out[12:], 1<<5) // writes of more than a page
		le.PutUint16(out[16:], 16)
		le.PutUint16(out[18:], 12)
		le.PutUint32(out[20:], maxWrite)
		return out, 0
	case opLookup:
		var name uint64
		if _, err := fmt.Sscan(string(in[:len(in)-1]), &name); err != nil || name == rootNode {
			return nil, unix.ENOENT
		}
		out = make([]byte, 40)
		le.PutUint64(out, name)
		return append(out, d.attributes(name)...), 0
	case opGetattr, opSetattr:
		return append(make([]byte, 16), d.attributes(node)...), 0
	case opOpen, opOpendir:
		return make([]byte, 16), 0
	case opRead:
		return d.read(int64(le.Uint64(in[8:])), int(le.Uint32(in[16:]))), 0
	case opWrite:
		n := le.Uint32(in[16:])
		if node == d.currentGeneration() {
			d.write(int64(le.Uint64(in[8:])), in[40:40+n])
		}
		return le.AppendUint32(make([]byte, 0, 8), n)[:8], 0
	case opFlush, opRelease, opReleasedir, opDestroy:
		return nil, 0
	case opStatfs:
		return make([]byte, 80), 0
	}
	return nil, unix.ENOSYS
}

// attributes returns what stat shows for a node: for the directory, or for the disk.
func (d *Disk) attributes(node uint64) []byte {
	out := make([]byte, 88)
	le.PutUint64(out, node)
	mode := uint32(unix.S_IFDIR | 0o700)
	size := 0
	if node != rootNode {
		d.mu.Lock()
		mode = unix.S_IFREG | 0o600
		size = d.content.size
		d.mu.Unlock()
	}
	le.PutUint64(out[8:], uint64(size))
	le.PutUint64(out[16:], uint64(size/Sector))
	le.PutUint32(out[60:], mode)
	le.PutUint32(out[64:], 1)
	le.PutUint32(out[80:], 4096)
	return out
}
