//go:build linux

package busy

import (
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"unsafe"

	"golang.org/x/sys/unix"
)

// shared is the memory through which the benchmark controls and observes its load processes. Requests would not
// work: during a collapse, a goroutine in a load process can wait for the CPU for more than a minute.
//
// It contains no pointers. Only the pages that have been written take up memory.
type shared struct {
	clients  atomic.Int64 // number of busy clients that should run
	cycles   journal[completion]
	grants   journal[Grant]
	failures journal[message]
}

// completion is the end of a cycle.
type completion struct {
	client int
	at     Time
}

// message is an error message, truncated or padded with zeros.
type message [200]byte

// mapShared maps a file as shared, and extends it if it is empty. The file can be closed afterwards.
func mapShared(f *os.File) (s *shared, unmap func() error, err error) {
	const size = unsafe.Sizeof(*s)
	if err := f.Truncate(int64(size)); err != nil {
		return nil, nil, err
	}
	data, err := unix.Mmap(int(f.Fd()), 0, int(size), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	if err != nil {
		return nil, nil, fmt.Errorf("map shared memory: %w", err)
	}
	return (*shared)(unsafe.Pointer(&data[0])), func() error { return unix.Munmap(data) }, nil
}

// journalSize is enough for 160 s at 100,000 cycles per second.
const journalSize = 1 << 24

// journal is an append-only list for any number of writers, which never block.
type journal[T any] struct {
	reserved atomic.Int64
	entries  [journalSize]struct {
		written atomic.Bool
		value   T
	}
}

func (j *journal[T]) append(value T) {
	if i := j.reserved.Add(1) - 1; i < journalSize { // otherwise read fails
		j.entries[i].value = value
		j.entries[i].written.Store(true)
	}
}

// cursor is the position of a journal's reader.
type cursor struct {
	next    int64
	skipped []int64 // entries that were reserved but not yet written
}

// read returns the entries that have been written since the previous call. The entries of one goroutine are in order.
func (j *journal[T]) read(c *cursor) (values []T, err error) {
	end := j.reserved.Load()
	if end > journalSize {
		return nil, errors.New("too many cycles or errors to record: use a shorter -duration")
	}
	indexes := c.skipped
	for c.skipped = nil; c.next < end; c.next++ {
		indexes = append(indexes, c.next)
	}
	for _, i := range indexes {
		if j.entries[i].written.Load() {
			values = append(values, j.entries[i].value)
		} else {
			c.skipped = append(c.skipped, i)
		}
	}
	return values, nil
}
