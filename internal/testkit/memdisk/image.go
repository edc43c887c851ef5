package memdisk

import (
	"io"
	"maps"
	"math"
	"slices"

	"github.com/semanode/sema/internal/server/host/files"
)

// An Image is the content of a disk at one instant, including unsynced writes.
type Image struct {
	mem   memory
	files *files.Memory
}

// Image returns a copy of the disk's content. The disk may be in use.
func (d *Disk) Image() Image {
	d.mu.Lock()
	defer d.mu.Unlock()
	return Image{d.mem.clone(), cloneFiles(d.files)}
}

// Restore is like [Disk.Wipe], but leaves the disk with the content of the image.
func (d *Disk) Restore(image Image) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.cutOff(false)
	d.mem = image.mem.clone()
	d.files = cloneFiles(image.files)
}

func cloneFiles(from *files.Memory) *files.Memory {
	if from == nil {
		return nil
	}
	to := new(files.Memory)
	sizes, _ := from.List() // memory fails only if a file has just been removed
	for name := range sizes {
		if r, err := from.Open(name); err == nil {
			data, _ := io.ReadAll(io.NewSectionReader(r, 0, math.MaxInt64))
			_ = to.Replace(name, data)
			_ = r.Close()
		}
	}
	return to
}

// clone shares the entries, values and snapshots, which never change once they are stored.
func (m *memory) clone() memory {
	return memory{log: entries{slices.Clone(m.log.list)}, keys: maps.Clone(m.keys), snapshots: slices.Clone(m.snapshots), created: m.created}
}
