// Package workdir keeps relative paths valid after the program has changed its working directory.
package workdir

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
)

// Absolute returns an absolute form of path, which must not be empty. It returns path itself if the working directory is
// unknown. [filepath.Abs] would resolve ".." incorrectly if it follows a symbolic link, in $PWD or in path.
func Absolute(path string) string {
	if runtime.GOOS == "windows" { // it resolves ".." lexically, and has a working directory for each drive
		if absolute, err := filepath.Abs(path); err == nil {
			return absolute
		}
		return path
	}
	wd, err := syscall.Getwd()
	if err != nil || filepath.IsAbs(path) {
		return path
	}
	if strings.Contains(strings.TrimLeft(path, "./"), "/..") {
		return wd + "/" + path
	}
	return filepath.Join(wd, path)
}

// Pin is like [Absolute], but also returns path itself if it is empty, or if the process may not enter a parent of its
// working directory, as after "sudo -u". Only the relative path works then.
func Pin(path string) string {
	if path == "" || filepath.IsAbs(path) {
		return path
	}
	if _, err := os.Stat(Absolute(".")); err != nil {
		return path
	}
	return Absolute(path)
}

// A File is a pinned path. The errors of its methods contain the name as it was configured, because package secret
// hides a name that may be a secret, and could not recognize one within a longer path.
type File struct {
	Name string // as configured
	path string
}

// PinFile returns the file that name refers to now, also after the program has changed its working directory.
func PinFile(name string) File { return File{Name: name, path: Pin(name)} }

// Open is like [os.Open].
func (f File) Open() (*os.File, error) {
	file, err := os.Open(f.path)
	return file, f.withName(err)
}

// Stat is like [os.Stat].
func (f File) Stat() (fs.FileInfo, error) {
	info, err := os.Stat(f.path)
	return info, f.withName(err)
}

func (f File) withName(err error) error {
	if pathErr, ok := errors.AsType[*fs.PathError](err); ok {
		pathErr.Path = f.Name
	}
	return err
}
