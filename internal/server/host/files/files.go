// Package files provides a flat directory for data that may be lost in a crash, on disk or in memory.
package files

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/semanode/sema/internal/lib/system/osfile"
)

// FS is a directory without subdirectories. Nothing is synced. One goroutine may write while others read.
type FS interface {
	// List returns the sizes of the files by name.
	List() (map[string]int64, error)
	// Open opens a file, which may be removed while it is open.
	Open(name string) (Reader, error)
	// Append creates the file if necessary. On error, part of data may have been written.
	Append(name string, data []byte) error
	// Replace creates or replaces a file atomically.
	Replace(name string, data []byte) error
	Truncate(name string, size int64) error
	// Remove succeeds if the file does not exist.
	Remove(name string) error
}

// Reader is an open file.
type Reader interface {
	io.ReaderAt
	io.Closer
}

// Dir is the path of a directory on disk. It is created by the first write.
type Dir string

func (d Dir) path(name string) string { return filepath.Join(string(d), name) }

// List implements [FS].
func (d Dir) List() (map[string]int64, error) {
	entries, err := os.ReadDir(string(d))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	sizes := map[string]int64{}
	for _, e := range entries {
		if info, err := e.Info(); err == nil && info.Mode().IsRegular() { // an error means that the file is gone
			sizes[e.Name()] = info.Size()
		}
	}
	return sizes, err
}

// Open implements [FS].
func (d Dir) Open(name string) (Reader, error) {
	f, err := osfile.OpenRemovable(d.path(name), os.O_RDONLY, 0)
	if err != nil {
		return nil, err
	}
	return f, nil
}

// Append implements [FS].
func (d Dir) Append(name string, data []byte) error { return d.write(name, os.O_APPEND, data) }

// Replace implements [FS].
func (d Dir) Replace(name string, data []byte) error {
	if err := d.write(name+".new", os.O_TRUNC, data); err != nil {
		return err
	}
	return osfile.Rename(d.path(name+".new"), d.path(name))
}

func (d Dir) write(name string, flag int, data []byte) error {
	if err := os.Mkdir(string(d), 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	f, err := os.OpenFile(d.path(name), os.O_WRONLY|os.O_CREATE|flag, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	return errors.Join(err, f.Close())
}

// Truncate implements [FS].
func (d Dir) Truncate(name string, size int64) error { return os.Truncate(d.path(name), size) }

// Remove implements [FS].
func (d Dir) Remove(name string) error {
	if err := osfile.Remove(d.path(name)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// Memory is a directory in memory. The zero value is empty.
type Memory struct {
	mu    sync.Mutex
	files map[string][]byte // readers share the bytes, so they are never overwritten
}

// List implements [FS].
func (m *Memory) List() (map[string]int64, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	sizes := map[string]int64{}
	for name, data := range m.files {
		sizes[name] = int64(len(data))
	}
	return sizes, nil
}

type memoryReader struct{ *bytes.Reader }

func (memoryReader) Close() error { return nil }

// Open implements [FS].
func (m *Memory) Open(name string) (Reader, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	data, ok := m.files[name]
	if !ok {
		return nil, &fs.PathError{Op: "open", Path: name, Err: fs.ErrNotExist}
	}
	return memoryReader{bytes.NewReader(data)}, nil
}

func (m *Memory) update(name string, change func(old []byte) []byte) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.files == nil {
		m.files = map[string][]byte{}
	}
	m.files[name] = change(m.files[name])
	return nil
}

// Append implements [FS].
func (m *Memory) Append(name string, data []byte) error {
	return m.update(name, func(old []byte) []byte { return append(old, data...) })
}

// Replace implements [FS].
func (m *Memory) Replace(name string, data []byte) error {
	return m.update(name, func([]byte) []byte { return slices.Clone(data) })
}

// Truncate implements [FS].
func (m *Memory) Truncate(name string, size int64) error {
	return m.update(name, func(old []byte) []byte { return slices.Clip(old[:min(size, int64(len(old)))]) })
}

// Remove implements [FS].
func (m *Memory) Remove(name string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.files, name)
	return nil
}
