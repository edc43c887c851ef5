package testutil

import (
	"archive/tar"
	"compress/gzip"
	"io"
	"os"
	"path/filepath"
	"testing"
)

// Unpack extracts the directories and regular files of a .tar.gz fixture into dir.
func Unpack(t testing.TB, file, dir string) {
	t.Helper()
	in, err := os.Open(file)
	Must(t, err)
	defer in.Close()
	zip, err := gzip.NewReader(in)
	Must(t, err)
	for archive := tar.NewReader(zip); ; {
		h, err := archive.Next()
		if err == io.EOF {
			return
		}
		Must(t, err)
		path := filepath.Join(dir, filepath.FromSlash(h.Name))
		if h.FileInfo().IsDir() {
			Must(t, os.MkdirAll(path, 0o700))
			continue
		}
		data, err := io.ReadAll(archive)
		Must(t, err)
		Must(t, os.MkdirAll(filepath.Dir(path), 0o700))
		Must(t, os.WriteFile(path, data, 0o600))
	}
}
